package broker

import (
	"context"
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm"
)

// PutPolicy sets a policy in the session's vhost (see fsm.PutPolicy) and reports whether there was none of that name. It
// applies to what exists when it returns.
func (s *Session) PutPolicy(ctx context.Context, p fsm.PutPolicy) (created bool, err error) {
	p.Vhost = s.Vhost.Number
	if r := s.leadership.broker.machine.Check(&p); r.Code != fsm.OK {
		return false, resultError(r)
	}
	r, err := s.changePolicies(ctx, p)
	return r.Created, err
}

// DeletePolicy removes a policy of the session's vhost. NotFound when there is none.
func (s *Session) DeletePolicy(ctx context.Context, operator bool, name string) error {
	_, err := s.changePolicies(ctx, fsm.DeletePolicy{Vhost: s.Vhost.Number, Operator: operator, Name: name})
	return err
}

// changePolicies applies a command that may limit queues. The limits let ready messages die, and that others are held is in the log only of
// queues that were limited before: of the others it is claimed first, and nothing more is handed out until the command is applied.
func (s *Session) changePolicies(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	if err := inRange(c); err != nil {
		return fsm.Result{}, err
	}
	var frozen []*view
	thaw := func() {
		for _, v := range frozen {
			v.thaw()
		}
	}
	var all []submission
	served := s.leadership.served(s.Vhost.Name)
	for _, v := range served {
		if v.isLimited() {
			continue
		}
		v.freeze()
		frozen = append(frozen, v)
		all = append(all, submission{size: 512, prepare: func() fsm.Command { return &fsm.Claim{Queue: v.queue.Number, Runs: v.inHand()} }})
	}
	done := make(chan fsm.Result, 1)
	// The consumers' credit is claimed in the next entry, so no publish may follow in this one.
	all = append(all, submission{command: c, size: fsm.Size(c), last: len(frozen) > 0, done: CompleterFunc(func(r fsm.Result) {
		thaw()
		for _, v := range served { // their messages may live longer now
			v.wake()
		}
		done <- r
	})})
	if err := s.lane.submit(ctx, true, all...); err != nil {
		thaw()
		return fsm.Result{}, err
	}
	select {
	case r := <-done:
		return r, resultError(r)
	case <-ctx.Done():
		return fsm.Result{}, ctx.Err()
	}
}

// served returns the views of a vhost's queues that somebody consumes or holds messages of.
func (l *leadership) served(vhost string) []*view {
	return slices.DeleteFunc(l.allViews(), func(v *view) bool {
		v.mu.Lock()
		defer v.mu.Unlock()
		return v.queue.Vhost != vhost || v.turns.n+v.joining+v.held.n == 0
	})
}

func (l *leadership) allViews() []*view {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Values(l.views))
}

// isLimited reports whether what consumers get is claimed in the log first.
func (v *view) isLimited() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.claims != nil
}

// Policies lists the policies of the session's vhost whose names contain a filter, in the order in which they are asked.
func (s *Session) Policies(ctx context.Context, operator bool, filter string) ([]fsm.PolicyInfo, error) {
	if err := s.readable(ctx); err != nil {
		return nil, err
	}
	var rows []fsm.PolicyInfo
	for _, p := range s.leadership.broker.machine.Policies(s.Vhost.Number, operator) {
		if contains(p.Name, filter) {
			rows = append(rows, p)
		}
	}
	return rows, nil
}

// Policies lists the policies of a vhost in the order in which they are asked.
func (i *Inspection) Policies(v fsm.VhostInfo, operator bool) []fsm.PolicyInfo {
	return i.leadership.broker.machine.Policies(v.Number, operator)
}

// Policy finds a policy.
func (i *Inspection) Policy(v fsm.VhostInfo, operator bool, name string) (fsm.PolicyInfo, bool) {
	return i.leadership.broker.machine.Policy(v.Number, operator, name)
}
