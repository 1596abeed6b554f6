//go:build unix

package nodes

import "syscall"

// Signals that suspend and resume a process.
const (
	PauseSignal  = syscall.SIGSTOP
	ResumeSignal = syscall.SIGCONT
)
