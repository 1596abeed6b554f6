package broker

import (
	"context"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// PutPolicy creates or replaces a policy in the session's vhost (see fsm.PutPolicy) and reports
// whether it was created. The policy applies to existing objects by the time PutPolicy returns.
func (s *Session) PutPolicy(ctx context.Context, p fsm.PutPolicy) (created bool, err error) {
	defer s.permit.AuditPolicy("put", p.Operator, p.Name, &err)
	if err := s.permit.Policy(p.Operator); err != nil {
		return false, err
	}
	p.Vhost = s.Vhost.Number
	r, err := s.leadership.changePolicies(ctx, s.submissions, s.Vhost, p, s.reserve)
	if warnings := s.machine.PolicyWarnings(s.Vhost.Name, p.Definition); err == nil && len(warnings) > 0 {
		// Each change of a policy is audited anyway, so a rate limit would not bound the log.
		s.log.Warn("a policy has settings without effect", "vhost", s.Vhost.Name,
			"policy", p.Name, "operator", p.Operator, "reason", strings.Join(warnings, ". "))
	}
	return r.Created, err
}

// DeletePolicy removes a policy from the session's vhost. It fails with NotFound if there is none
// of that name.
func (s *Session) DeletePolicy(ctx context.Context, operator bool, name string) (err error) {
	defer s.permit.AuditPolicy("delete", operator, name, &err)
	if err := s.permit.Policy(operator); err != nil {
		return err
	}
	_, err = s.leadership.changePolicies(ctx, s.submissions, s.Vhost,
		fsm.DeletePolicy{Vhost: s.Vhost.Number, Operator: operator, Name: name}, nil)
	return err
}

// changePolicies applies a command that may give queues a length limit. A limit may drop any
// message that is not claimed in the log, and queues without a limit do not claim their deliveries.
// Each such queue that is in use and may get a limit therefore claims its unacknowledged messages
// first, and suspends deliveries until the command is applied. A vhost's changes take turns, so
// that each knows the policies that it is applied to. reserve may be nil.
func (l *leadership) changePolicies(ctx context.Context, submissions *proposer.Queue, vhost fsm.VhostInfo,
	c fsm.Command, reserve func(fsm.Command) (release func(), err error)) (fsm.Result, error) {
	if err := submissions.Check(c); err != nil {
		return fsm.Result{}, err
	}
	matching, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.context, cancel)()
	matched, endTurn, err := l.proposer.BeginPolicyChange(matching, vhost.Number, c)
	if err != nil && l.context.Err() != nil {
		err = proposer.NotLeaderError()
	}
	if err != nil {
		return fsm.Result{}, err
	}
	if reserve != nil {
		release, err := reserve(c)
		if err != nil {
			endTurn()
			return fsm.Result{}, err
		}
		defer release()
	}
	var frozen []*dispatch.Dispatcher
	finish := func() {
		for _, d := range frozen {
			d.Thaw()
		}
		endTurn()
	}
	var all []proposer.Submission
	inUse := l.dispatchersInUse(vhost.Name)
	ttlVersion := l.machine.LifetimesVersion()
	var mayLimit func(queue string) bool
	if len(inUse) > 0 { // it visits every policy
		mayLimit = l.machine.MayLimit(vhost.Number, c)
	}
	for _, d := range inUse {
		if d.IsLimited() || !mayLimit(d.Queue().Name) {
			continue
		}
		d.Freeze()
		frozen = append(frozen, d)
		claim := func() fsm.Command { return &fsm.Claim{Queue: d.Queue().Number, Runs: d.UnackedRuns()} }
		all = append(all, proposer.Submission{Size: 512, Prepare: claim})
	}
	done := make(chan fsm.Result, 1)
	change := proposer.NewSubmission(matched, CompleterFunc(func(r fsm.Result) {
		finish()
		if l.machine.LifetimesVersion() != ttlVersion { // the policy may have extended the TTLs of messages
			for _, d := range inUse {
				d.Wake()
			}
		}
		done <- r
	}))
	// End the log entry with this command. Messages are reserved for consumers only in the next
	// entry, so the new limit could drop a publish that followed in this one.
	change.Last = len(frozen) > 0
	all = append(all, change)
	if err := submissions.Submit(ctx, true, all...); err != nil {
		finish()
		return fsm.Result{}, err
	}
	select {
	case r := <-done:
		return r, resultError(r)
	case <-ctx.Done():
		return fsm.Result{}, ctx.Err()
	}
}

// dispatchersInUse returns the dispatchers in a vhost that have consumers or unacknowledged
// messages.
func (l *leadership) dispatchersInUse(vhost string) []*dispatch.Dispatcher {
	return slices.DeleteFunc(l.allDispatchers(), func(d *dispatch.Dispatcher) bool {
		return d.Queue().Vhost != vhost || !d.InUse()
	})
}

// Policies lists the policies in the session's vhost whose name contains filter, in order of
// precedence.
func (s *Session) Policies(ctx context.Context, operator bool, filter string) ([]fsm.PolicyInfo, error) {
	if err := s.permit.Require(auth.Management); err != nil {
		return nil, err
	}
	if err := s.readBarrier(ctx); err != nil {
		return nil, err
	}
	var rows []fsm.PolicyInfo
	for _, p := range s.machine.Policies(s.Vhost.Number, operator) {
		if contains(p.Name, filter) {
			rows = append(rows, p)
		}
	}
	return rows, nil
}

// PreviewPolicy describes what a PutPolicy or DeletePolicy would do; see fsm.Machine.PreviewPolicy.
func (i *Inspection) PreviewPolicy(ctx context.Context, v fsm.VhostInfo, c fsm.Command) (fsm.PolicyEffects, error) {
	if !i.viewer.SeesContents(v) {
		return fsm.PolicyEffects{}, nil
	}
	return i.leadership.proposer.PreviewPolicy(ctx, v.Number, c)
}

// UnusedPolicies says which policies and keys do not act on a queue; see
// fsm.Machine.UnusedPolicies.
func (i *Inspection) UnusedPolicies(q *QueueRow) (displaced []string, ignoredKeys map[string]string) {
	return i.machine.UnusedPolicies(q.Number)
}
