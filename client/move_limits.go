package client

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"slices"

	"github.com/warrenmq/warren/protocol/native"
)

// moveLimitsLevel is the feature level at which every node knows native.Move.Evict.
const moveLimitsLevel = 21

// refuseEviction fails if the leader is too old to stop a move at a length limit, and a destination
// may have one.
func (c *Connection) refuseEviction(ctx context.Context, f native.Move) error {
	c.mu.Lock()
	upgraded := c.link != nil && c.link.hello.FeatureLevel >= moveLimitsLevel
	c.mu.Unlock()
	if upgraded || f.Evict || f.DryRun || f.Target >= native.MoveToNowhere {
		return nil
	}
	limit := c.checkUnlimited(ctx, &f)
	if limit == nil {
		return nil
	}
	f.DryRun, f.From, f.Upto = true, 2, 1 // selects no message
	var ok native.MoveOK
	err := c.do(ctx, &call{response: &ok}, func(rid uint64) native.Frame { f.RID = rid; return &f })
	if err != nil || ok.KnowsEvict {
		return err
	}
	return fmt.Errorf("the leader's release drops messages from a full destination; "+
		"upgrade every node, or allow that with Move.Evict or --evict: %w", limit)
}

// checkUnlimited fails unless the queues that a move could reach certainly have no length limit.
func (c *Connection) checkUnlimited(ctx context.Context, f *native.Move) error {
	only := ""
	if f.Target == native.MoveToQueue {
		only = f.To
	}
	queues, err := c.Queues(ctx, only)
	if err != nil {
		return err
	}
	policies, err := c.Policies(ctx, "")
	if err != nil {
		return err
	}
	operator, err := c.OperatorPolicies(ctx, "")
	if err != nil {
		return err
	}
	limits := func(table []byte) bool { return bytes.Contains(table, []byte("max-length")) }
	var patterns []*regexp.Regexp
	for _, p := range append(policies, operator...) {
		if limits(p.Definition) {
			pattern, _ := regexp.Compile(p.Pattern) // nil for look-around, which is taken to match
			patterns = append(patterns, pattern)
		}
	}
	for _, q := range queues {
		matches := func(p *regexp.Regexp) bool { return p == nil || p.MatchString(q.Name) }
		reachable := q.Name == only || only == "" && q.Name != f.Queue
		if reachable && (limits(q.Arguments) || slices.ContainsFunc(patterns, matches)) {
			return fmt.Errorf("%w: queue %q may have a length limit", ErrPreconditionFailed, q.Name)
		}
	}
	return nil
}
