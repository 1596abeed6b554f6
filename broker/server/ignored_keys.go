package server

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// ignoredKeysInterval is how often the leader looks for queues that ignore their fair-key.
const ignoredKeysInterval = 10 * time.Second

// ignoredKeys reports the queues whose groups or length limit take precedence over a fair-key. It
// searches in the background, because a node's report must not visit every queue.
type ignoredKeys struct {
	found atomic.Pointer[nodeinfo.Problem]
}

func (k *ignoredKeys) problems() []nodeinfo.Problem {
	if p := k.found.Load(); p != nil {
		return []nodeinfo.Problem{*p}
	}
	return nil
}

// watch searches until ctx ends.
func (k *ignoredKeys) watch(ctx context.Context, state *fsm.Machine, isLeader func() bool) {
	for {
		select {
		case <-time.After(ignoredKeysInterval):
		case <-ctx.Done():
			return
		}
		var found *nodeinfo.Problem
		if isLeader() {
			found = findIgnoredKeys(state)
		}
		k.found.Store(found)
	}
}

// findIgnoredKeys names the oldest such queue, or returns nil. It visits only the queues of vhosts that
// have a policy with a fair-key.
func findIgnoredKeys(state *fsm.Machine) *nodeinfo.Problem {
	hasFairKey := func(definition []byte) bool {
		_, ok := amqp091.Table(definition).Lookup("fair-key")
		return ok
	}
	var oldest fsm.QueueInfo
	count := 0
	for _, v := range state.Vhosts() {
		if !slices.ContainsFunc(state.Policies(v.Number, false), func(p fsm.PolicyInfo) bool { return hasFairKey(p.Definition) }) {
			continue
		}
		state.VisitQueues(v.Number, func(q fsm.QueueInfo) {
			if !hasFairKey(q.Definition) || state.DeliveryRules(q.Number).IgnoredKey == "" {
				return
			}
			count++
			if count == 1 || q.Number < oldest.Number {
				oldest = q
			}
		})
	}
	if count == 0 {
		return nil
	}
	summary := fmt.Sprintf("queue %.60q in vhost %.60q ignores fair-key and the limits per key, because it has "+
		"message groups or a length limit", oldest.Name, oldest.Vhost)
	if count > 1 {
		summary += fmt.Sprintf("; further such queues: %d", count-1)
	}
	return &nodeinfo.Problem{Summary: summary, Runbook: "a-queue-ignores-its-fair-key",
		Advice: "remove the length limit or x-group-key, or give the queue a policy without fair-key"}
}
