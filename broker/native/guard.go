package native

import (
	"cmp"
	"context"

	"github.com/warrenmq/warren/broker/internal/frontend/guard"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/native"
)

// checkGuard validates the guard of a request. g may be nil.
func (n *connection) checkGuard(g *native.Guard, t native.Type, head native.Head) error {
	switch {
	case g == nil:
		return nil
	case n.server.broker.FeatureLevel() < fsm.LevelOnce:
		return refusal(native.PreconditionFailed, "PRECONDITION_FAILED - a guard needs feature level %d", fsm.LevelOnce)
	case g.Head != head || !guard.Accepts(t):
		return refusal(native.PreconditionFailed, "PRECONDITION_FAILED - the preceding guard does not apply to this %s", t)
	case len(g.Client) == 0 || len(g.Client) > fsm.MaxProducerBytes:
		return refusal(native.PreconditionFailed, "PRECONDITION_FAILED - a guard's client ID must have 1 to %d bytes",
			fsm.MaxProducerBytes)
	}
	return nil
}

// observe handles an observe request.
func (n *connection) observe(ctx context.Context, f *native.Observe, reply native.Reply) (native.Frame, error) {
	if !guard.Accepts(f.Type) {
		return nil, refusal(native.PreconditionFailed, "PRECONDITION_FAILED - %s cannot be observed", f.Type)
	}
	request := newRequest(f.Type)
	if err := native.Decode(f.Payload, request); err != nil {
		return nil, refusal(native.PreconditionFailed, "PRECONDITION_FAILED - %v", err)
	}
	if err := cmp.Or(check(request), checkAccessRequest(request)); err != nil {
		return nil, err
	}
	seen, err := guard.Observe(ctx, n.session, request)
	return &native.ObserveOK{Reply: reply, Observation: seen}, err
}
