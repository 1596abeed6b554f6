package broker

import (
	"context"

	"github.com/warrenmq/warren/fsm"
)

// trimQueues drops, in bounded steps and until the leadership ends, what is too much in queues whose limits were lowered.
func (l *leadership) trimQueues(ctx context.Context) {
	for {
		for _, number := range l.broker.machine.Overfull() {
			for more := true; more; {
				r, err := l.system.call(ctx, &fsm.Trim{Queue: number, Limit: trimStep})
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

// limitsChanged is called when a queue has other limits than before: what consumers get is claimed from now on. What they hold already is
// claimed, but for who came after changePolicies (policies.go) looked.
func (l *leadership) limitsChanged(number uint64) {
	v := l.existingView(number)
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

// startClaiming claims the held messages and the consumers' credit. The caller holds mu.
func (v *view) startClaiming() {
	machine, number := v.leadership.broker.machine, v.queue.Number
	v.claims = newClaiming()
	if back := v.back.runs(&runSet{}); len(back) > 0 {
		v.claims.floor = back[len(back)-1].To + 1
	}
	if runs := v.held.runs(&v.back); len(runs) > 0 {
		for _, r := range runs {
			for s := r.From; s <= r.To; s++ {
				v.claims.hold(s, machine.NextSize(number, machine.LevelOf(number, s), s))
			}
		}
		v.submitClaims(v.claimCommand(&fsm.Claim{Queue: number, Runs: runs}, func(int) {}))
	}
	for _, s := range v.passed.sequences { // see expireRead
		v.putBack(s)
	}
	v.passed = passed{}
	for _, c := range v.turns.all() {
		v.countCredit(c)
	}
	v.balance()
}
