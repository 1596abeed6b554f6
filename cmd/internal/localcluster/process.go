package localcluster

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// Process is a program that is started, killed and started again as a child. Used by one goroutine.
type Process struct {
	Name string // for messages
	Path string // the program
	Args []string
	Env  []string // besides this process's own, of which what configures a Warren node is left out
	Dir  string   // its working directory; its output goes to the end of the file log there

	running *exec.Cmd     // nil while it does not run
	ended   chan struct{} // closed when the process has ended
}

// Start starts the program, which must not run.
func (p *Process) Start() error {
	if p.running != nil {
		return fmt.Errorf("%s runs already", p.Name)
	}
	log, err := os.OpenFile(p.Log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close() // the child has its own
	c := exec.Command(p.Path, p.Args...)
	c.Dir, c.Stdout, c.Stderr, c.SysProcAttr = p.Dir, log, log, childAttributes()
	for _, variable := range os.Environ() {
		if !strings.HasPrefix(variable, "WARREN_") {
			c.Env = append(c.Env, variable)
		}
	}
	c.Env = append(c.Env, p.Env...)
	started, ended := make(chan error, 1), make(chan struct{})
	go startAndWait(c, started, ended)
	if err := <-started; err != nil {
		return fmt.Errorf("start %s: %w", p.Name, err)
	}
	p.running, p.ended = c, ended
	return nil
}

// PID returns the process's number, or 0 when it was not started or was stopped.
func (p *Process) PID() int {
	if p.running == nil {
		return 0
	}
	return p.running.Process.Pid
}

// Log returns the file that has its output.
func (p *Process) Log() string { return filepath.Join(p.Dir, "log") }

// ErrEnded is the error of killing a process that had ended before.
var ErrEnded = errors.New("had ended by itself")

// Kill ends the process at once, as with kill -9, and waits for its end.
func (p *Process) Kill() error {
	if p.running == nil {
		return fmt.Errorf("%s does not run", p.Name)
	}
	err := p.running.Process.Kill()
	<-p.ended
	p.running = nil
	if errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("%s %w; see %s", p.Name, ErrEnded, p.Log())
	}
	return err
}

// stopWithin bounds how long processes may take to stop gracefully before they are killed.
const stopWithin = 15 * time.Second

// Stop stops processes gracefully, all at the same time, and kills those that do not stop.
func Stop(all ...*Process) {
	for _, p := range all {
		if p.running != nil && p.running.Process.Signal(syscall.SIGTERM) != nil {
			_ = p.running.Process.Kill() // Windows cannot send SIGTERM
		}
	}
	limit := time.NewTimer(stopWithin)
	defer limit.Stop()
	for _, p := range all {
		if p.running == nil {
			continue
		}
		select {
		case <-p.ended:
		case <-limit.C:
			limit.Reset(0) // the others have had their time too
			_ = p.running.Process.Kill()
			<-p.ended
		}
		p.running = nil
	}
}
