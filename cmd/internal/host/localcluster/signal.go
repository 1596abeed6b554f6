package localcluster

import (
	"fmt"
	"os"
	"syscall"
	"time"
)

// Signal sends a signal to the process.
func (p *Process) Signal(s os.Signal) error {
	if p.running == nil {
		return fmt.Errorf("%s is not running", p.Name)
	}
	return p.running.Process.Signal(s)
}

// Running reports whether the process was started and neither killed nor stopped.
func (p *Process) Running() bool { return p.running != nil }

// Ended reports whether a started process has exited on its own.
func (p *Process) Ended() bool {
	if p.running == nil {
		return false
	}
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// Done returns a channel that is closed when the process that was started last exits.
func (p *Process) Done() <-chan struct{} { return p.ended }

// State describes the exit of a process for which Ended is true.
func (p *Process) State() *os.ProcessState { return p.running.ProcessState }

// Await waits for the process to exit and returns its exit status. If the timeout expires first,
// Await kills the process and returns an error.
func (p *Process) Await(timeout time.Duration) (status int, err error) {
	if p.running == nil {
		return 0, fmt.Errorf("%s is not running", p.Name)
	}
	limit := time.NewTimer(timeout)
	defer limit.Stop()
	select {
	case <-p.ended:
	case <-limit.C:
		_ = p.running.Process.Kill()
		<-p.ended
		err = fmt.Errorf("%s did not stop within %v; see %s", p.Name, timeout, p.Log())
	}
	status = p.running.ProcessState.ExitCode()
	if end, ok := p.running.ProcessState.Sys().(syscall.WaitStatus); ok && end.Signaled() && end.Signal() == syscall.SIGTERM {
		status = 0 // SIGTERM arrived before the process installed its handler
	}
	p.running = nil
	return status, err
}
