package localcluster

import "syscall"

// Windows has no signals that suspend and resume a process. Sending these returns an error.
const (
	PauseSignal  = syscall.Signal(-1)
	ResumeSignal = syscall.Signal(-1)
)
