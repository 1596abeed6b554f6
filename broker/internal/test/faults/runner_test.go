package faults

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/warrenmq/warren/client"
)

// runner runs the script on one machine.
type runner struct {
	machine *machine
	steps   []step
	states  []model  // expected state, indexed by the number of confirmed steps
	next    int      // number of confirmed steps
	inDoubt bool     // the next step may have taken effect
	exits   []error  // errors of failed starts and of processes that exited
	session *session // the most recent client
}

// maxExits is the number of node exits that one fault may cause. The process that hits the fault
// may exit, and so may the restarted process, whose disk may have lost the data of the failed
// fsync.
const maxExits = 2

func newRunner() *runner {
	p := &runner{machine: newMachine(), steps: script()}
	now := model{queues: map[string][]string{}}
	p.states = append(p.states, now)
	for _, s := range p.steps {
		now = now.clone()
		s.model(&now)
		p.states = append(p.states, now)
	}
	return p
}

// run runs the whole script and restarts the node whenever it exits. If cutPower is set, the power
// fails after the first restart that follows a failure, to check that the state which the node
// recovered is durable.
func (p *runner) run(cutPower bool) (err error) {
	defer func() {
		if u := p.session; u != nil {
			u.close()
		}
		p.machine.kill()
		p.machine.goroutines.Wait()
	}()
	for {
		p.discountStalls()
		if len(p.exits) > maxExits {
			return fmt.Errorf("the node does not recover from the fault: %w", errors.Join(p.exits...))
		}
		u, err := p.open()
		p.session = u
		if err != nil {
			p.exits = append(p.exits, err)
			continue
		}
		if err := p.compare(); errors.Is(err, errHung) {
			u.close()
			p.exits = append(p.exits, p.exitReason(err))
			continue
		} else if err != nil {
			return err
		}
		if cutPower && len(p.exits) == 1 {
			cutPower = false
			u.close()
			p.machine.kill()
			p.machine.disk.Cut()
			continue
		}
		if p.next == len(p.steps) {
			u.close()
			if err := p.machine.shutdown(); err != nil {
				p.exits = append(p.exits, err)
				continue
			}
			return nil
		}
		if err := p.runSteps(u); err != nil {
			return err
		}
	}
}

// discountStalls keeps a busy machine from failing a run that has a short disk timeout. The node's
// disk watchdog cannot tell a descheduled call from a hung one, and stops the node for both. Before
// the fault is triggered, such exits are not counted. Afterwards, the timeout is raised to a
// minute.
func (p *runner) discountStalls() {
	switch m := p.machine; {
	case m.diskTimeout == 0:
	case m.disk.Hit():
		m.diskTimeout = time.Minute
	default:
		p.exits = slices.DeleteFunc(p.exits, func(err error) bool { return watchdogStop.MatchString(err.Error()) })
	}
}

var watchdogStop = regexp.MustCompile(` (took|has hung for) \d`)

// open starts the node and connects to it. If it returns an error, no process is running.
func (p *runner) open() (*session, error) {
	m := p.machine
	if err := m.start(); err != nil {
		return nil, fmt.Errorf("start: %w", err)
	}
	ctx, cancel := context.WithTimeout(m.process.alive, stepTimeout)
	defer cancel()
	home := m.net.Attach("c1")
	dial := func(ctx context.Context, address string) (net.Conn, error) { return home.Dial(ctx, address) }
	conn, err := client.Dial(ctx, []string{"n1:5670"}, client.WithDialer(dial), client.WithLogger(logger()))
	if err == nil {
		var ch *client.Channel
		if ch, err = conn.Channel(ctx); err == nil {
			return &session{m.process.Server, conn, ch}, nil
		}
		(&session{conn: conn}).close()
	}
	return nil, fmt.Errorf("connect: %w", p.exitReason(err))
}

// close closes the connection without waiting for the broker.
func (u *session) close() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = u.conn.Close(ctx)
}

// exitReason waits for the process to exit after a client request failed, and returns the reason
// for the exit. The argument why is the client's error. exitReason kills the process in any case.
func (p *runner) exitReason(why error) error {
	defer p.machine.kill()
	wait := time.Second
	if p.machine.diskTimeout != 0 { // tests with a disk timeout run in real time, so wait longer
		wait = time.Minute
	}
	select {
	case <-p.machine.process.alive.Done():
	case <-time.After(wait):
		return fmt.Errorf("the process is still running: %w", why)
	}
	select {
	case <-p.machine.process.down:
		return errPower
	case <-p.machine.process.Done():
		return p.machine.process.Wait()
	}
}

// errPower is the exit reason of a process whose machine lost power.
var errPower = errors.New("power failure")

// compare checks the node's state against the expected state. If the last step was not confirmed,
// it also determines whether that step took effect.
func (p *runner) compare() error {
	got, err := p.state()
	if errors.Is(err, syscall.EIO) { // this read triggered the fault
		got, err = p.state()
	}
	if errors.Is(err, errHung) {
		return err
	}
	if err != nil {
		return fmt.Errorf("after %d steps: %w", p.next, err)
	}
	if p.inDoubt && got.equal(p.states[p.next+1]) && !got.equal(p.states[p.next]) {
		p.next++
	}
	if p.inDoubt = false; !got.equal(p.states[p.next]) {
		return fmt.Errorf("after %d steps the state is\n  %v, want\n  %v", p.next, got, p.states[p.next])
	}
	return nil
}

// state reads the node's state. It returns errHung if the process exits during the read.
func (p *runner) state() (model, error) {
	type result struct {
		model
		error
	}
	process, done := p.machine.process, make(chan result, 1)
	go func() {
		m, err := readState(process.Server)
		done <- result{m, err}
	}()
	select {
	case r := <-done:
		select {
		case <-process.down: // this read cut the power, and alive ends a moment later
			return model{}, errHung
		default:
			return r.model, r.error
		}
	case <-process.alive.Done():
		return model{}, errHung
	}
}

// readRetryDelay is how long after a failed read the broker reads a queue again.
const readRetryDelay = 6 * time.Second

// runSteps runs steps until the process exits or is shut down. An error is a violation.
func (p *runner) runSteps(u *session) error {
	m, again := p.machine, false
	for p.next < len(p.steps) {
		s := p.steps[p.next]
		if s.do == nil {
			u.close()
			if err := m.shutdown(); err != nil {
				p.exits = append(p.exits, err)
			}
			m.disk.Cut()
			p.next++
			return nil
		}
		ctx, cancel := context.WithTimeout(m.process.alive, stepTimeout)
		err := s.do(ctx, u)
		late := ctx.Err() == context.DeadlineExceeded
		cancel()
		// The broker reported a failed read; retry once.
		if err != nil && !late && !again && strings.Contains(err.Error(), "is corrupt") {
			again = true
			<-time.After(readRetryDelay)
			continue
		}
		if errors.Is(err, errWrong) {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		if err == nil && !late {
			p.next++
			continue
		}
		u.close()
		p.inDoubt = true
		p.exits = append(p.exits, fmt.Errorf("%s: %w", s.name, p.exitReason(err)))
		return nil
	}
	u.close()
	err := m.shutdown()
	m.disk.Cut()
	if err != nil {
		p.exits = append(p.exits, err)
	}
	return nil
}

// checkHangDetected returns an error unless the process exited because its disk hung. An error from
// a graceful shutdown also counts, since the hang may have happened then.
func (p *runner) checkHangDetected() error {
	if len(p.exits) == 0 || errors.Is(p.exits[0], errHung) {
		return errors.New("the node did not detect the hung disk")
	}
	if text := p.exits[0].Error(); !strings.Contains(text, "is not responding") && !strings.Contains(text, "stop") {
		return errors.New("the node exited for a reason other than the hung disk")
	}
	return nil
}
