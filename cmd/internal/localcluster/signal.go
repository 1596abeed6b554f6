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
		return fmt.Errorf("%s does not run", p.Name)
	}
	return p.running.Process.Signal(s)
}

// Running reports whether the process was started and neither killed nor stopped.
func (p *Process) Running() bool { return p.running != nil }

// Ended reports whether a process that was started has ended by itself.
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

// Await waits for the end of a process that was told to stop, and returns its exit status. A process that takes longer is
// killed.
func (p *Process) Await(within time.Duration) (status int, err error) {
	if p.running == nil {
		return 0, fmt.Errorf("%s does not run", p.Name)
	}
	limit := time.NewTimer(within)
	defer limit.Stop()
	select {
	case <-p.ended:
	case <-limit.C:
		_ = p.running.Process.Kill()
		<-p.ended
		err = fmt.Errorf("%s did not stop within %v; see %s", p.Name, within, p.Log())
	}
	status = p.running.ProcessState.ExitCode()
	if end, ok := p.running.ProcessState.Sys().(syscall.WaitStatus); ok && end.Signaled() && end.Signal() == syscall.SIGTERM {
		status = 0 // it had just begun, and did not listen to signals yet
	}
	p.running = nil
	return status, err
}
