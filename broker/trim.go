package broker

import (
	"context"

	"github.com/warrenmq/warren/fsm"
)

// trimQueues drops the excess messages of queues whose length limit was lowered, in bounded steps,
// until ctx ends.
func (l *leadership) trimQueues(ctx context.Context) {
	for {
		for _, number := range l.broker.machine.Overfull() {
			for more := true; more; {
				r, err := l.system.Call(ctx, &fsm.Trim{Queue: number, Limit: trimStep})
				if err != nil {
					break
				}
				more = r.Messages == trimStep
			}
		}
		select {
		case <-l.overran:
		case <-ctx.Done():
			return
		}
	}
}

// limitsChanged makes a queue's dispatcher claim its deliveries if the queue now has a length
// limit.
func (l *leadership) limitsChanged(number uint64) {
	v := l.existingDispatcher(number)
	info, ok := l.broker.machine.QueueByNumber(number)
	if v == nil || !ok || !info.Limited {
		return
	}
	v.mu.Do(func() {
		if v.claims == nil {
			v.startClaiming()
		}
	})
}

// startClaiming claims the unacknowledged messages and the consumers' credit. The caller holds mu.
func (v *view) startClaiming() {
	machine, number := v.leadership.broker.machine, v.queue.Number
	v.claims = newClaimState()
	if back := v.requeuing.runs(&runSet{}); len(back) > 0 {
		v.claims.floor = back[len(back)-1].To + 1
	}
	if runs := v.unacked.runs(&v.requeuing); len(runs) > 0 {
		for _, r := range runs {
			for s := r.From; s <= r.To; s++ {
				v.claims.trackSize(s, machine.NextSize(number, machine.LevelOf(number, s), s))
			}
		}
		v.submitClaims(v.claimCommand(&fsm.Claim{Queue: number, Runs: runs}, func(int) {}))
	}
	for _, s := range v.skipped.sequences { // see expireRead
		v.putBack(s)
	}
	v.skipped = skippedExpired{}
	for _, c := range v.consumers.all() {
		v.countCredit(c)
	}
	v.balance()
}
