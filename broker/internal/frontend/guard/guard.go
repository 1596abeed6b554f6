// Package guard makes the requests of native clients safe to resend after a lost response.
//
// A guarded request is logged as an fsm.Once, so a repetition of one that has succeeded gets the
// first response and changes nothing. Any other repetition is limited to what the client observed
// before its first attempt: the same object or value, and the messages that the queue had then.
// The package has no state and starts no goroutine.
package guard

import (
	"context"
	"math"
	"slices"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/native"
)

// opcodes holds the command that carries out each request that may be guarded. A move has many
// commands, and is only limited.
var opcodes = map[native.Type]fsm.Opcode{
	native.TypeMove:                  0,
	native.TypePurge:                 fsm.OpPurge,
	native.TypeQueueDelete:           fsm.OpDeleteQueue,
	native.TypeExchangeDelete:        fsm.OpDeleteExchange,
	native.TypeUnbind:                fsm.OpDeleteBinding,
	native.TypeVhostPut:              fsm.OpPutVhost,
	native.TypeVhostDelete:           fsm.OpDeleteVhost,
	native.TypePolicyPut:             fsm.OpPutPolicy,
	native.TypePolicyDelete:          fsm.OpDeletePolicy,
	native.TypeLimitPut:              fsm.OpPutLimit,
	native.TypeUserPut:               fsm.OpPutUser,
	native.TypeUserDelete:            fsm.OpDeleteUser,
	native.TypePermissionPut:         fsm.OpPutPermission,
	native.TypePermissionDelete:      fsm.OpDeletePermission,
	native.TypeTopicPermissionPut:    fsm.OpPutTopicPermission,
	native.TypeTopicPermissionDelete: fsm.OpDeleteTopicPermission,
}

// Accepts reports whether requests of type t may be observed and guarded.
func Accepts(t native.Type) bool {
	_, ok := opcodes[t]
	return ok
}

// Execute performs request, which g guards, by calling execute at most once. It may first narrow
// the request. Like execute, it returns a nil response for a plain success. level is the
// cluster's feature level, at least fsm.LevelOnce.
func Execute(ctx context.Context, s *broker.Session, level uint16, g *native.Guard, request native.Frame,
	execute func(context.Context) (native.Frame, error)) (native.Frame, error) {
	var vhost uint64
	if level >= fsm.LevelScopedProducers {
		vhost = s.Vhost.Number
	}
	if !g.Repeat {
		return execute(withOnce(ctx, vhost, g, request, math.MaxUint64))
	}
	m, err := s.State(ctx)
	if err != nil {
		return nil, err
	}
	now, err := observe(ctx, s, m, request)
	if messages, done := m.OutcomeIn(s.Vhost.Number, g.Client, g.Number); done {
		return response(g, request, messages), nil
	}
	if err != nil {
		return nil, err
	}
	same, keepFrom := now.Version == g.Version, max(g.Next, 1)
	if !same {
		keepFrom = 1
	}
	if t := request.FrameType(); same && (t == native.TypePurge || t == native.TypeQueueDelete) {
		if q, _ := m.QueueByNumber(g.Version); q.Scheduled > 0 { // the observation does not cover them
			return nil, changed("the queue may have received scheduled messages")
		}
	}
	switch f := request.(type) {
	case *native.Purge:
	case *native.Move:
		if f.Upto == 0 || f.Upto >= keepFrom {
			f.Upto = keepFrom - 1
		}
		if f.Upto == 0 { // 0 would select every message
			f.From, f.Upto = 2, 1
		}
	case *native.QueueDelete, *native.ExchangeDelete, *native.VhostDelete:
		if !same { // the observed object is gone
			return response(g, request, 0), nil
		}
		if _, ok := f.(*native.VhostDelete); ok {
			// The observation does not cover delayed messages, so any of them may be newer.
			if now.Next != g.Next || m.VhostTotals(g.Version).Delayed > 0 {
				return nil, changed("the vhost may have received queues or messages")
			}
		} else if now.Next != g.Next && m.HasMessageFrom(g.Version, keepFrom) {
			return nil, changed("the queue has received messages")
		}
	case *native.Unbind:
		if !same && now.Version != 0 {
			return nil, changed("the binding was created")
		}
	default:
		if !same {
			return nil, changed("its target has changed")
		}
	}
	r, err := execute(withOnce(ctx, vhost, g, request, keepFrom))
	if err != nil { // the first attempt may have been applied in the meantime
		if messages, done := m.OutcomeIn(s.Vhost.Number, g.Client, g.Number); done {
			return response(g, request, messages), nil
		}
	}
	return r, err
}

func changed(what string) error {
	return &broker.Error{Code: fsm.Code(native.TargetChanged), Message: "TARGET_CHANGED - the request was " +
		"interrupted and not repeated, because " + what + " since; check the state and send it again"}
}

// withOnce returns a context in which the command of a request is logged as an fsm.Once. A purge
// keeps the messages from the sequence keepFrom on.
func withOnce(ctx context.Context, vhost uint64, g *native.Guard, request native.Frame, keepFrom uint64) context.Context {
	op := opcodes[request.FrameType()]
	return proposer.WithRewrite(ctx, func(c fsm.Command) fsm.Command {
		if got := fsm.OpcodeOf(c); got != op && (got != fsm.OpCreateVhost || op != fsm.OpPutVhost) {
			return c
		}
		if purge, ok := c.(fsm.Purge); ok && keepFrom < math.MaxInt64 {
			purge.Held = append(slices.Clip(purge.Held), fsm.Run{From: keepFrom, To: math.MaxInt64})
			c = purge
		}
		return fsm.Once{Vhost: vhost, Client: g.Client, Number: g.Number, Command: c}
	})
}

// response returns the response to a request that has succeeded and removed some messages.
func response(g *native.Guard, request native.Frame, messages uint64) native.Frame {
	switch request.(type) {
	case *native.Purge:
		return &native.PurgeOK{Reply: native.Reply{Head: g.Head}, Messages: messages}
	case *native.QueueDelete:
		return &native.QueueDeleteOK{Reply: native.Reply{Head: g.Head}, Messages: messages}
	}
	return nil
}
