//go:build unix

package conditions

import "syscall"

// HandOverNow is the signal at which a node gives leadership to another one and stays.
const HandOverNow = syscall.SIGUSR1
