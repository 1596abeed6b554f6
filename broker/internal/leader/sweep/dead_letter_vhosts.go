package sweep

import (
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
)

// stepWaiter is a caller of AwaitDeadLetters.
type stepWaiter struct {
	vhost  uint64
	routed chan struct{} // closed after the vhost's next step
}

// vhostSteps tracks the routing steps of one vhost. Only routeDeadLetters uses it.
type vhostSteps struct {
	router  *deadLetterRouter
	running bool
	due     time.Time    // of the next step
	waiters []stepWaiter // for the next step
}

// routeDeadLetters runs the steps of each vhost apart from those of the others, because a step lasts
// as long as its fan-out is delayed.
func (s *Sweeper) routeDeadLetters(ctx context.Context) {
	type stepEnd struct {
		*vhostSteps
		next time.Time
	}
	vhosts, ended, retry := map[uint64]*vhostSteps{}, make(chan stepEnd), time.NewTimer(maxSleep)
	defer retry.Stop()
	var work sync.WaitGroup
	defer work.Wait()
	of := func(vhost uint64) *vhostSteps {
		if vhosts[vhost] == nil {
			vhosts[vhost] = &vhostSteps{router: &deadLetterRouter{Sweeper: s, vhost: vhost,
				submissions: s.env.System.ForVhost(vhost), progress: map[uint64]*queueProgress{}}}
		}
		return vhosts[vhost]
	}
	await := func(w stepWaiter) {
		v := of(w.vhost)
		v.waiters, v.due = append(v.waiters, w), time.Time{}
	}
	for {
		for range len(s.waiters) {
			await(<-s.waiters)
		}
		dying, next := s.env.Machine.DyingByVhost(), maxSleep
		for vhost := range dying {
			of(vhost)
		}
		for vhost, v := range vhosts {
			switch wait, waiters := time.Until(v.due), v.waiters; {
			case v.running:
			case len(dying[vhost])+len(v.router.progress)+len(waiters) == 0:
				delete(vhosts, vhost)
			case wait > 0:
				next = min(next, wait)
			default:
				v.running, v.waiters, v.due = true, nil, time.Now().Add(maxSleep)
				work.Go(func() {
					wait := v.router.step(ctx, dying[vhost])
					for _, w := range waiters {
						close(w.routed)
					}
					select {
					case ended <- stepEnd{v, time.Now().Add(wait)}:
					case <-ctx.Done():
					}
				})
			}
		}
		retry.Reset(next)
		select {
		case w := <-s.waiters:
			await(w)
		case <-s.died:
			for _, v := range vhosts {
				v.due = time.Time{}
			}
		case e := <-ended:
			e.running = false
			if e.next.Before(e.due) {
				e.due = e.next
			}
		case <-retry.C:
		case <-ctx.Done():
			return
		}
	}
}

// AwaitDeadLetters waits until the dead letters caused by a client's own commands have been routed,
// so that a client finds a dead letter right after rejecting the message. Other clients do not
// wait. It waits for one routing step only, which may not cover a large backlog or unroutable dead
// letters, and not at all while publishes are blocked (see throttle).
func (s *Sweeper) AwaitDeadLetters(ctx context.Context, client *proposer.Queue) {
	reason, changed := s.env.Flow.State()
	if reason != "" || !client.HasPendingDeadLetters() {
		return
	}
	routed := make(chan struct{})
	select {
	case s.waiters <- stepWaiter{client.Account().Vhost, routed}:
	case <-changed:
		return
	case <-s.env.Ended:
	case <-ctx.Done():
	}
	select {
	case <-routed:
	case <-changed:
	case <-s.env.Ended:
	case <-ctx.Done():
	}
}
