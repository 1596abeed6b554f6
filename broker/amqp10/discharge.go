package amqp10

import (
	"context"
	"errors"
	"slices"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp10"
)

var (
	errSessionEnded = amqp10.Errorf(amqp10.IllegalState, "one of its sessions has ended")
	errAbandoned    = amqp10.Errorf(amqp10.IllegalState, "a commit was abandoned during an alarm, and its outcome is unknown")
)

func rolledBack(cause error) error {
	return amqp10.Errorf(amqp10.TransactionRollback, "the transaction was rolled back: %s", errorOf(cause).Description)
}

// abandonTransactions rolls back what a detached coordinator link has declared.
func (s *session) abandonTransactions(l *inbound) {
	for _, t := range s.transactions {
		if t.coordinator == l {
			t.rollBack(func() {})
		}
	}
}

// leaveTransactions precedes the end of a session, which requeues its deliveries. The transactions that
// settle any cannot commit, and those that the session has declared are rolled back.
func (s *session) leaveTransactions() {
	for _, other := range &s.conn.sessions {
		if other == nil {
			continue
		}
		for _, t := range other.transactions {
			if t.retired[s] != nil {
				t.fail(errSessionEnded)
				delete(t.retired, s)
			}
		}
	}
	for _, t := range s.transactions {
		t.rollBack(func() {})
	}
}

func (t *transaction) markDischarged() {
	delete(t.coordinator.session.transactions, string(t.id.Bytes()))
	t.discharged = true
}

// rollBack frees the deliveries at once, because a client may settle them again without waiting for the
// answer. It calls done once the messages are dropped too.
func (t *transaction) rollBack(done func()) {
	t.markDischarged()
	t.conclude(false)
	t.Finish(func() error {
		t.Rollback()
		return nil
	}, done)
}

// commit queues a commit, and answers its discharge unless the result is unknown.
func (l *inbound) commit(r receipt, t *transaction) {
	if !t.coordinator.session.IsOpen() {
		t.rollBack(func() { l.answerCommit(r, errSessionEnded) })
		return
	}
	t.markDischarged()
	if t.incomplete > 0 {
		t.fail(amqp10.Errorf(amqp10.IllegalState, "a message was incomplete, or its link had been detached"))
	}
	for number, sent := range t.senders {
		if sent { // its messages must not overtake the earlier ones of their links
			t.Follow(l.session.conn.sessions[number].Channel)
		}
	}
	var result error = errSessionEnded
	t.Finish(func() error {
		if result = t.apply(); interrupted(result) {
			return result
		}
		t.Rollback() // does nothing after a commit
		return nil
	}, func() {
		if interrupted(result) {
			t.abandon(l.session, result)
			return
		}
		t.conclude(result == nil)
		l.answerCommit(r, result)
	})
}

func (l *inbound) answerCommit(r receipt, err error) {
	switch {
	case err == nil:
		l.answer(r, accepted)
	case r.settled:
		l.fail(rolledBack(err))
	default:
		l.answer(r, rejected(rolledBack(err)))
	}
}

// apply runs as a request of the coordinator's session.
func (t *transaction) apply() error {
	s := t.coordinator.session
	if err := t.failure.Load(); err != nil { // nothing was proposed, so it must not count as an interruption
		return amqp10.Errorf(amqp10.TransactionRollback, "%s", err.Description)
	}
	if len(t.retired) > 1 && s.conn.server.config.FeatureLevel() < fsm.LevelSeveralChannels {
		return amqp10.Errorf(amqp10.NotImplemented, "settling deliveries of several sessions needs feature level %d: "+
			"upgrade every node and unset --max-feature-level", fsm.LevelSeveralChannels)
	}
	for queue := range t.queues { // a commit would drop their messages, which cannot be released any more
		if err := s.checkQueue(queue); err != nil {
			return err
		}
	}
	return t.Commit()
}

// abandon follows a commit whose result is unknown. If the connection goes on, it ends the sessions that
// wait for that result, which requeues whatever the commit has not settled.
func (t *transaction) abandon(discharger *session, cause error) {
	defer close(t.concluded)
	if !errors.Is(cause, context.Canceled) || discharger.conn.Context().Err() != nil {
		return
	}
	if discharger != t.coordinator.session { // otherwise it is ending already
		discharger.Abort(sessionError{errAbandoned})
	}
	for s := range t.retired {
		if s != discharger && s.IsOpen() {
			s.Abort(sessionError{errAbandoned})
		}
	}
}

func (t *transaction) conclude(committed bool) {
	for s, list := range t.retired {
		if committed {
			s.confirmRetired(list)
		} else {
			s.restoreRetired(list)
		}
	}
	t.retired, t.queues = nil, nil
	close(t.concluded)
}

// confirmRetired settles the deliveries of a committed transaction.
func (s *session) confirmRetired(list map[uint32]retired) {
	for _, r := range list {
		s.unsettled.remove(r.id)
		if !r.settled {
			s.confirmSettlement(r.delivery, r.outcome)
		}
	}
}

// restoreRetired leaves deliveries on their links after a rollback, but requeues those that the client
// can no longer settle.
func (s *session) restoreRetired(list map[uint32]retired) {
	var tags, requeue []uint64
	for _, r := range list {
		tags = append(tags, r.tag)
	}
	slices.Sort(tags)
	s.PutBack(tags) // first, so that a link that starts to detach from now on requeues them itself
	for _, r := range list {
		s.conn.mu.Lock()
		forgotten := r.settled || r.link.state >= detaching
		s.conn.mu.Unlock()
		if forgotten {
			requeue = append(requeue, r.tag)
			s.unsettled.remove(r.id)
		}
	}
	slices.Sort(requeue)
	s.SettleNow(fsm.Return, requeue...)
}
