//go:build unix

package conditions

import "syscall"

// TransferSignal makes a leader transfer leadership and continue as a follower.
const TransferSignal = syscall.SIGUSR1
