package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm"
)

const (
	reminderQueue    = "reminders"
	reminderIDs      = 6
	maxReminderDelay = 2 * time.Second
)

// fate is what must become of a version, or of a job's copy.
type fate string

const (
	mustArrive fate = "the last version"
	replaced   fate = "replaced"
	cancelled  fate = "cancelled"
	refused    fate = "refused"
	undecided  fate = "replaced after it may have been due"
)

// version is one delayed message of a rescheduler.
type version struct {
	notBefore time.Time // the earliest time at which it can be due
	fate      fate
}

// rescheduler schedules, replaces and cancels delayed messages. Each publish is confirmed before the
// next, and the client resends it until then, so every outcome is known.
type rescheduler struct {
	*Workload
	agent    *agent
	versions map[string]*version // by body
	last     map[string]*version // by x-delay-id; nil after a cancellation
}

// reschedule starts a rescheduler, which checks its queue when the publishing phase ends.
func (w *Workload) reschedule(name string, r *rand.Rand) {
	w.publishers.Go(func() {
		a := w.connect(w.producing, name, r)
		if a == nil {
			return
		}
		defer a.conn.Close(w.waiting)
		s := rescheduler{w, a, map[string]*version{}, map[string]*version{}}
		if !w.awaitLevel(a, fsm.LevelWorkQueues) {
			return
		}
		if err := s.run(); err != nil && w.waiting.Err() == nil {
			w.history.Violation("%s: %v", name, err)
		}
	})
}

// awaitLevel reports whether the cluster has reached a feature level during the publishing phase.
func (w *Workload) awaitLevel(a *agent, level uint16) bool {
	for ; w.producing.Err() == nil; pause(w.producing, time.Second) {
		if status, err := a.conn.ClusterStatus(w.producing); err == nil && status.FeatureLevel >= level {
			return true
		}
	}
	return false
}

func (s *rescheduler) run() error {
	ch, r := s.agent.ch, s.agent.rand
	_, err := ch.DeclareQueue(s.waiting, client.Queue{Name: reminderQueue, Durable: true})
	for ; err == nil && s.producing.Err() == nil; pause(s.producing, time.Duration(r.IntN(300))*time.Millisecond) {
		if id := fmt.Sprint("reminder-", r.IntN(reminderIDs)); r.IntN(3) == 0 {
			err = s.cancel(id)
		} else {
			err = s.schedule(id, time.Millisecond+time.Duration(r.Int64N(int64(maxReminderDelay))).Truncate(time.Millisecond))
		}
	}
	if err == nil { // once this one has arrived, all others have been due
		err = s.schedule("final", maxReminderDelay+time.Millisecond)
	}
	if err != nil {
		return err
	}
	s.check()
	_, err = ch.DeleteQueue(s.waiting, reminderQueue, false, false)
	return err
}

func (s *rescheduler) schedule(id string, delay time.Duration) error {
	body := fmt.Sprint(id, ".", len(s.versions)+1)
	v := &version{time.Now().Add(s.cluster.earliest(delay)), mustArrive}
	if _, err := s.agent.ch.Publish(s.waiting, "", reminderQueue, client.Message{Body: []byte(body),
		Headers: map[string]any{"x-delay": delay, client.DelayIDHeader: id}}); err != nil {
		return fmt.Errorf("schedule %s: %w", body, err)
	}
	if old := s.last[id]; old != nil && time.Now().Before(old.notBefore) {
		old.fate = replaced
	} else if old != nil {
		old.fate = undecided
	}
	s.versions[body], s.last[id] = v, v
	return nil
}

// cancel leaves the fate of a version unchanged only if the cancellation may have come too late, and
// has reported that.
func (s *rescheduler) cancel(id string) error {
	c, err := s.agent.ch.Publish(s.waiting, "", reminderQueue, client.Message{Headers: map[string]any{client.DelayCancelHeader: id}})
	switch old := s.last[id]; {
	case err != nil:
		return fmt.Errorf("cancel %s: %w", id, err)
	case old == nil && c.Routed > 0:
		s.history.Violation("a cancellation of %s removed a message, but none was waiting", id)
	case old != nil && (c.Routed > 0 || time.Now().Before(old.notBefore)):
		old.fate = cancelled
	}
	delete(s.last, id)
	return nil
}

// check waits for the versions that must arrive, and then compares the queue with their fates.
func (s *rescheduler) check() {
	ctx, cancel := context.WithTimeout(s.waiting, drainTimeout/2)
	defer cancel()
	var arrived map[string]int
	var missing []string
	for complete := false; !complete && ctx.Err() == nil; pause(ctx, 10*poll) {
		found := map[string]int{}
		if s.agent.conn.Peek(s.waiting, reminderQueue, client.Peek{Truncate: 100}, func(m *client.Peeked) error {
			found[string(m.Body)]++
			return nil
		}) == nil {
			arrived = found
		}
		missing = nil
		for body, v := range s.versions {
			if v.fate == mustArrive && arrived[body] == 0 {
				missing = append(missing, body)
			}
		}
		complete = len(missing) == 0
	}
	if len(missing) > 0 {
		s.history.Violation("the last versions of delayed messages did not arrive: %v", missing)
	}
	for body, n := range arrived {
		switch v := s.versions[body]; {
		case v == nil || n > 1:
			s.history.Violation("queue %s has %d unexpected copies of %q", reminderQueue, n, body)
		case v.fate == replaced || v.fate == cancelled:
			s.history.Violation("delayed message %s arrived although it was %s", body, v.fate)
		}
	}
}
