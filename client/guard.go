package client

import (
	"context"
	"maps"

	"github.com/warrenmq/warren/protocol/native"
)

// change is like do, for a request that must not affect what happens between its first attempt and
// a repetition. It has the broker observe the request's target first.
func (c *Connection) change(ctx context.Context, k *call, build func(rid uint64) native.Frame) error {
	seen, err := c.observe(ctx, build(0))
	if err != nil {
		return err
	}
	c.protect(k, seen)
	return c.do(ctx, k, build)
}

// change is Connection.change for a request on the channel.
func (ch *Channel) change(ctx context.Context, k *call, build func(rid uint64) native.Frame) error {
	if ch.isClosed() {
		return ErrClosed
	}
	seen, err := ch.conn.observe(ctx, build(0))
	if err != nil {
		return err
	}
	ch.conn.protect(k, seen)
	return ch.do(ctx, k, build)
}

// observe returns the state of a request's target, or nil if the cluster cannot guard requests.
func (c *Connection) observe(ctx context.Context, request native.Frame) (*native.Observation, error) {
	c.mu.Lock()
	guards := c.guards
	c.mu.Unlock()
	if !guards {
		return nil, nil
	}
	payload := native.Append(nil, request)[native.HeaderBytes:]
	head, _ := native.PeekHead(payload)
	var ok native.ObserveOK
	err := c.do(ctx, &call{response: &ok}, func(rid uint64) native.Frame {
		return &native.Observe{Head: native.Head{RID: rid, Channel: head.Channel}, Type: request.FrameType(), Payload: payload}
	})
	return &ok.Observation, err
}

// protect gives a call a guard or, without an observation, keeps it from being resent.
func (c *Connection) protect(k *call, seen *native.Observation) {
	if seen == nil {
		k.noRetry = !k.onlyCreates
		return
	}
	k.recent = false
	k.guard = &native.Guard{Client: c.requester, Number: c.guarded.Add(1), Observation: *seen}
}

// appendGuard appends the frame that precedes the call, if any. The caller holds mu.
func (k *call) appendGuard(b []byte) []byte {
	if k.guard == nil {
		return b
	}
	k.guard.Head = native.Head{RID: k.rid, Channel: k.channel()}
	b = native.Append(b, k.guard)
	k.guard.Repeat = true
	return b
}

// topologyToRestore returns the recorded topology without the objects that pending calls delete.
// Declaring them again would undo a deletion whose response was lost. The caller holds mu.
func (c *Connection) topologyToRestore() *topology {
	t := &c.topology
	for _, k := range c.calls {
		if k.forget == nil {
			continue
		}
		if t == &c.topology {
			t = &topology{}
			t.init()
			maps.Copy(t.exchanges, c.topology.exchanges)
			maps.Copy(t.queues, c.topology.queues)
			for _, b := range c.topology.bindings {
				t.addBinding(&b)
			}
		}
		k.forget(t)
	}
	return t
}

// outcomeUnknown forgets what a call may have deleted, so that a reconnection does not declare it
// again. The caller holds mu.
func (c *Connection) outcomeUnknown(k *call) {
	if k.forget != nil && !k.conditional && k.sentEpoch != 0 {
		k.forget(&c.topology)
	}
}
