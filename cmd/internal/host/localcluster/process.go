package localcluster

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"
)

// Process is a child process that can be started, killed and restarted. It is not safe for
// concurrent use.
type Process struct {
	Name string // used in error messages
	Path string // path of the executable
	Args []string
	Env  []string // added to the parent's environment, minus its WARREN_ variables
	Dir  string   // working directory; output is appended to the file "log" in it
	// PrepareThread, if not nil, runs on the OS thread that starts the process, to set attributes that
	// the process inherits. release is called after the process exits, and the thread is discarded.
	PrepareThread func() (release func(), err error)

	running *exec.Cmd     // nil unless the process is running
	ended   chan struct{} // closed when the process exits
}

// Start starts the process. It fails if the process is already running.
func (p *Process) Start() error {
	if p.running != nil {
		return fmt.Errorf("%s is already running", p.Name)
	}
	log, err := os.OpenFile(p.Log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close() // the child has its own descriptor
	c := exec.Command(p.Path, p.Args...)
	c.Dir, c.Stdout, c.Stderr, c.SysProcAttr = p.Dir, log, log, childAttributes()
	for _, variable := range os.Environ() {
		if !strings.HasPrefix(variable, "WARREN_") {
			c.Env = append(c.Env, variable)
		}
	}
	c.Env = append(c.Env, p.Env...)
	started, ended := make(chan error, 1), make(chan struct{})
	go p.startAndWait(c, started, ended)
	if err := <-started; err != nil {
		return fmt.Errorf("start %s: %w", p.Name, err)
	}
	p.running, p.ended = c, ended
	return nil
}

// startAndWait starts a process and waits for it on the same OS thread, because Linux sends the
// parent-death signal when the starting thread exits, not when the parent process does.
func (p *Process) startAndWait(c *exec.Cmd, started chan<- error, ended chan<- struct{}) {
	defer close(ended)
	runtime.LockOSThread()
	if p.PrepareThread == nil {
		defer runtime.UnlockOSThread()
	} else {
		release, err := p.PrepareThread()
		if err != nil {
			started <- err
			return
		}
		defer release()
	}
	err := c.Start()
	started <- err
	if err == nil {
		_ = c.Wait()
	}
}

// PID returns the process ID, or 0 if the process is not running.
func (p *Process) PID() int {
	if p.running == nil {
		return 0
	}
	return p.running.Process.Pid
}

// Log returns the path of the file that receives the process's output.
func (p *Process) Log() string { return filepath.Join(p.Dir, "log") }

// logTailBytes is how much of a process's output ExitError quotes.
const logTailBytes = 500

// ExitError returns an error for a process that has exited, which quotes the end of its output.
func (p *Process) ExitError() error {
	output, _ := os.ReadFile(p.Log())
	output = bytes.TrimSpace(output)
	return fmt.Errorf("%s exited; end of its log: %s", p.Name, output[max(0, len(output)-logTailBytes):])
}

// ErrEnded is returned by Kill if the process had already exited.
var ErrEnded = errors.New("had already exited")

// Kill kills the process with SIGKILL and waits for it to exit.
func (p *Process) Kill() error {
	if p.running == nil {
		return fmt.Errorf("%s is not running", p.Name)
	}
	err := p.running.Process.Kill()
	<-p.ended
	p.running = nil
	if errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("%s %w; see %s", p.Name, ErrEnded, p.Log())
	}
	return err
}

// stopTimeout is how long Stop waits for a graceful shutdown before it kills a process.
const stopTimeout = 15 * time.Second

// Stop sends SIGTERM to all processes at once, and kills any that outlast stopTimeout.
func Stop(all ...*Process) {
	for _, p := range all {
		if p.running != nil && p.running.Process.Signal(syscall.SIGTERM) != nil {
			_ = p.running.Process.Kill() // Windows cannot send SIGTERM
		}
	}
	limit := time.NewTimer(stopTimeout)
	defer limit.Stop()
	for _, p := range all {
		if p.running == nil {
			continue
		}
		select {
		case <-p.ended:
		case <-limit.C:
			limit.Reset(0) // the timeout has expired for the remaining processes too
			_ = p.running.Process.Kill()
			<-p.ended
		}
		p.running = nil
	}
}
