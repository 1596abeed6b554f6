package proposer

import (
	"context"
	"math"
	"regexp"

	"golang.org/x/sync/semaphore"

	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/fsm"
)

// allPolicies is the weight of a change of policies, which excludes declarations.
const allPolicies = math.MaxInt32

// policyTurns keeps a vhost's policies and names stable between fsm.Machine.MatchPolicies and the
// entry that uses its result. Its fields are constant, and nil for the broker's own queues.
type policyTurns struct {
	policies *semaphore.Weighted
	matching *semaphore.Weighted // lets a vhost use one CPU at most
	previews *semaphore.Weighted // likewise
}

func newPolicyTurns() policyTurns {
	return policyTurns{semaphore.NewWeighted(allPolicies), semaphore.NewWeighted(1), semaphore.NewWeighted(1)}
}

// BeginPolicyChange waits for the vhost's other changes and declarations, checks a change of
// policies, and returns the command to submit for it. Call end once that has a result.
func (p *Proposer) BeginPolicyChange(ctx context.Context, vhost uint64, c fsm.Command) (_ fsm.Command, end func(), err error) {
	turn := p.tenantOf(vhost).policies
	if err := turn.Acquire(ctx, allPolicies); err != nil {
		return nil, nil, err
	}
	end = func() { turn.Release(allPolicies) }
	if compilesSlowly(c) {
		if err := p.compiled.Acquire(ctx, 1); err != nil {
			end()
			return nil, nil, err
		}
		end = func() {
			p.compiled.Release(1)
			turn.Release(allPolicies)
		}
	}
	if c, err = p.checkAndMatch(ctx, c); err != nil {
		end()
	}
	return c, end, err
}

func (p *Proposer) checkAndMatch(ctx context.Context, c fsm.Command) (fsm.Command, error) {
	cpu := p.matchers.begin(ctx)
	defer cpu.release()
	if compilesSlowly(c) { // compiling cannot be interrupted
		if err := cpu.renew(); err != nil {
			return nil, err
		}
	}
	if err := failure.Of(p.options.Machine.Check(c)); err != nil {
		return nil, err
	}
	return p.options.Machine.MatchPoliciesPaced(c, cpu.pace)
}

// maxCompiled limits the slow patterns that are compiled but not applied. More would evict each other
// from the state machine's cache, and be compiled again while every client waits.
const maxCompiled = 4

func compilesSlowly(c fsm.Command) bool {
	put, ok := c.(fsm.PutPolicy)
	return ok && (len(put.Pattern) > fsm.MaxPatternBytes || longRepetition.MatchString(put.Pattern))
}

var longRepetition = regexp.MustCompile(`\d\d,?}`)

// declare is Call for a PutQueue or PutExchange.
func (q *Queue) declare(ctx context.Context, c fsm.Command) (r fsm.Result, err error) {
	if t := q.tenant; t.policies != nil {
		if err := t.policies.Acquire(ctx, 1); err != nil {
			return r, err
		}
		defer t.policies.Release(1)
		if err := t.matching.Acquire(ctx, 1); err != nil {
			return r, err
		}
		cpu := q.proposer.matchers.begin(ctx)
		c, err = q.proposer.options.Machine.MatchPoliciesPaced(c, cpu.pace)
		cpu.release()
		t.matching.Release(1)
		if err != nil {
			return r, err
		}
	}
	return q.CallSubmission(ctx, NewSubmission(c, nil))
}
