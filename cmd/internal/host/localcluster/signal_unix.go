//go:build unix

package localcluster

import "syscall"

// Signals that suspend and resume a process.
const (
	PauseSignal  = syscall.SIGSTOP
	ResumeSignal = syscall.SIGCONT
)
