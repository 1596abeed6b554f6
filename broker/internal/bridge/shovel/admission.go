package shovel

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	maxRunning = 1024
	// evictionPause keeps a shovel from requeuing its messages over and over while another vhost's
	// shovels come and go.
	evictionPause = 30 * time.Second

	// Limits on the connection attempts of all shovels, per second.
	startRate = 500
	retryRate = 100
	loginRate = 2 // after a refused login, which costs a password hash and a line in the audit log
	// attemptBurst is the number of attempts of each kind that can begin at once.
	attemptBurst = 8
)

// admission divides the slots and the connection attempts among vhosts.
type admission struct {
	slots                   *fairshare.Leases
	starts, retries, logins pacer
}

func newAdmission(slots int) *admission {
	return &admission{slots: fairshare.NewLeases(slots, max(slots/8, 1)),
		starts: newPacer(startRate), retries: newPacer(retryRate), logins: newPacer(loginRate)}
}

// pacerAfter returns the pacer for an attempt that follows a failure, which may be nil.
func (a *admission) pacerAfter(failure error) pacer {
	_, refused := errors.AsType[*auth.LoginError](failure)
	switch {
	case failure == nil:
		return a.starts
	case refused || serverCode(failure) == amqp091.AccessRefused || serverCode(failure) == amqp091.NotAllowed ||
		errors.Is(failure, errVhostRefused):
		return a.logins
	}
	return a.retries
}

// pacer limits a rate by holding each of a few turns for a fixed time.
type pacer struct {
	turns *fairshare.Leases
	hold  time.Duration
}

func newPacer(perSecond time.Duration) pacer {
	return pacer{fairshare.NewLeases(attemptBurst, 0), attemptBurst * time.Second / perSecond}
}

func (p pacer) wait(ctx context.Context, vhost uint64) error {
	turn := p.turns.Request(vhost, nil)
	err := turn.Wait(ctx)
	if err == nil {
		time.AfterFunc(p.hold, turn.Release)
	}
	return err
}

// awaitSlot gives up the shovel's slot, and waits until it may connect after a failure, which may be
// nil. evict is called if the new slot goes to another vhost before commitSlot.
func (s *shovel) awaitSlot(ctx context.Context, failure error, evict func()) error {
	s.slot.Release()
	if failure != nil {
		if err := sleep(ctx, s.reconnectDelay()); err != nil {
			return err
		}
	}
	vhost := s.parameter.Vhost.Number
	if err := s.admission.pacerAfter(failure).wait(ctx, vhost); err != nil {
		return err
	}
	s.slot = s.admission.slots.Request(vhost, evict)
	s.status.waiting.Store(s.slot.Waiting())
	defer s.status.waiting.Store(false)
	return s.slot.Wait(ctx)
}

// commitSlot records that both ends are connected, and reports whether the shovel still had its slot.
func (s *shovel) commitSlot() bool { return s.slot.Commit(s.evict) }
