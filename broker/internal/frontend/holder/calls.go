package holder

import (
	"context"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/fsm"
)

// call is a request that waits for its answer. The session's mu guards it, and is held while its
// functions run.
type call struct {
	request link.Request
	// rebuild, if set, returns the request's Operations, which depend on the link.
	rebuild func() []link.Operation
	// accept, if set, is called with a successful answer, before any later message of the leader.
	accept func(*link.Answer)
	// deliver receives the message that answers a get.
	deliver func(*link.Delivery)
	// applied, if set, is called with the outcomes of the commands of a commit that an earlier leader
	// has applied. It returns those of the operations.
	applied func([]link.Outcome) []link.Outcome

	abandoned bool          // the caller has gone, so the request is not sent again
	after     uint64        // see link.SessionState.After; 0 unless the request was sent and has a receipt
	receipt   *link.Receipt // set if the answer was derived from it
	answer    *link.Answer
	answered  chan struct{}
}

// prepare returns the request to send for a call, or nil if it has been answered. The caller holds mu.
func (s *Session) prepare(number uint64) *link.Request {
	c := s.calls[number]
	if c == nil {
		return nil
	}
	if c.request.Kind.HasReceipt() {
		c.after = s.uplink.lastIndex()
	}
	if c.rebuild == nil {
		return &c.request
	}
	r := c.request
	r.Operations = c.rebuild()
	return &r
}

// useReceipt returns the answer that a receipt stands for.
func (c *call) useReceipt(r *link.Receipt) *link.Answer {
	c.receipt = r
	a := &link.Answer{Op: c.request.Op, Code: r.Outcome.Code, Message: r.Outcome.Message, Count: r.Messages}
	if c.applied != nil && a.Code == fsm.OK {
		a.Parts = c.applied(r.Parts)
	}
	return a
}

// call sends a request and waits for its answer. A refusal is returned as an error, together with
// the answer.
func (s *Session) call(ctx context.Context, c *call) (*link.Answer, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	s.mu.Lock()
	if !s.accepts() {
		defer s.mu.Unlock()
		return nil, s.endError()
	}
	c.request.Op, c.answered = s.log.tail(), make(chan struct{})
	if s.calls == nil {
		s.calls = map[uint64]*call{}
	}
	s.calls[c.request.Op] = c
	s.push(callOp, nil).answered = true
	s.mu.Unlock()
	s.flush()
	select {
	case <-c.answered:
	case <-s.ended:
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch a := c.answer; {
	case a != nil && a.Code != fsm.OK:
		return a, &broker.Error{Code: a.Code, Message: a.Message}
	case a != nil:
		return a, nil
	case s.over:
		return nil, s.endError()
	}
	c.abandoned = true
	s.pushNotice(&link.Notice{Kind: link.Abort, Number: c.request.Op})
	s.holder.outbox.flushLater(s)
	return nil, ctx.Err()
}

// answer completes a call. The caller holds mu.
func (s *Session) answer(a *link.Answer) {
	c := s.calls[a.Op]
	if c == nil {
		return
	}
	delete(s.calls, a.Op)
	if len(s.calls) == 0 {
		s.calls = nil
	}
	if c.accept != nil && a.Code == fsm.OK {
		c.accept(a)
	}
	c.answer = a
	close(c.answered)
}

// UpdateSecret is broker.Session.UpdateSecret.
func (s *Session) UpdateSecret(ctx context.Context, secret string) error {
	_, err := s.call(ctx, &call{request: link.Request{Kind: link.UpdateSecret, Name: secret},
		accept: func(a *link.Answer) { s.identity = a.Identity }})
	s.targets.clear()
	return err
}

// ChangeMQTT applies a command to the MQTT session of a channel's connection.
func ChangeMQTT(ctx context.Context, ch *Channel, c link.MQTTCommand) (*link.Answer, error) {
	r := link.Request{Kind: link.ChangeMQTT, Channel: ch.number, MQTT: &c}
	if c.Subscribe != nil || c.Change != nil {
		r.Kind = link.SubscribeMQTT
	}
	return ch.session.call(ctx, &call{request: r, applied: func(parts []link.Outcome) []link.Outcome { return parts }})
}
