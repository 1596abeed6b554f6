package localcluster

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

const (
	superviseInterval = 250 * time.Millisecond
	// statusTimeout limits asking one node for the leader. The node may be paused.
	statusTimeout = 2 * time.Second
	// The supervisor gives up on a node that fails maxFailures times in a row, each time within
	// stableAfter of its start. Being killed or stopped is not a failure.
	maxFailures = 3
	stableAfter = 30 * time.Second
)

// supervisor restarts the nodes of a formed cluster and reports changes of its leader.
type supervisor struct {
	nodes  *Nodes
	delay  time.Duration // before a restart
	print  func(line string)
	leader string // as last reported
}

// restarts is the history of one node.
type restarts struct {
	due      time.Time // when the node last started, or starts next
	failures int
}

// run supervises the nodes until ctx ends or one keeps failing.
func (s *supervisor) run(ctx context.Context) error {
	history := make([]restarts, len(s.nodes.all))
	for ctx.Err() == nil {
		for i, m := range s.nodes.all {
			if err := s.keepRunning(m, &history[i]); err != nil {
				return err
			}
		}
		if leader := s.findLeader(ctx); leader != "" && leader != s.leader {
			s.leader = leader
			s.event("%s is the leader", leader)
		}
		poll.Sleep(ctx, superviseInterval)
	}
	return nil
}

func (s *supervisor) keepRunning(m *node, r *restarts) error {
	if m.Ended() {
		how := m.running.ProcessState.String()
		r.failures++
		if status, _ := m.Await(stopTimeout); status <= 0 || time.Since(r.due) > stableAfter {
			r.failures = 0
		} else if r.failures == maxFailures {
			return fmt.Errorf("gave up after %d failed restarts: %w", maxFailures, m.ExitError())
		}
		r.due = time.Now().Add(s.delay)
		s.event("%s exited (%s); restarting it in %v", m.Name, how, s.delay)
	}
	if m.Running() || time.Now().Before(r.due) {
		return nil
	}
	if err := os.MkdirAll(m.Dir, 0o755); err != nil { // the user may have deleted it
		return err
	}
	if err := m.Start(); err != nil {
		return err
	}
	s.event("%s restarted with PID %d", m.Name, m.PID())
	return nil
}

// findLeader returns the leader according to the first node that answers, or "".
func (s *supervisor) findLeader(ctx context.Context) string {
	for _, m := range s.nodes.all {
		limit, cancel := context.WithTimeout(ctx, statusTimeout)
		status, err := client.StatusOf(limit, m.native)
		cancel()
		if err == nil {
			return status.Leader
		}
	}
	return ""
}

// stop stops the nodes gracefully. The leader is last, so that no election takes place.
func (s *supervisor) stop() {
	Stop(slices.DeleteFunc(s.nodes.Processes(), func(p *Process) bool { return p.Name == s.leader })...)
	s.nodes.StopAll()
}

func (s *supervisor) event(format string, args ...any) {
	s.print(time.Now().Format(time.TimeOnly) + " " + fmt.Sprintf(format, args...))
}
