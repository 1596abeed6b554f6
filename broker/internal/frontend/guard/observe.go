package guard

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/native"
)

// queueWeight spreads queue numbers over 64 bits, so that new messages do not offset a deleted queue
// in the sum that describes a vhost's contents.
const queueWeight = 0x9e3779b97f4a7c15

// Observe returns the state of a request's target, after the session's earlier requests.
func Observe(ctx context.Context, s *broker.Session, request native.Frame) (native.Observation, error) {
	m, err := s.State(ctx)
	if err != nil {
		return native.Observation{}, err
	}
	return observe(ctx, s, m, request)
}

// observe identifies an object by its number, which is never reused, and a setting by its value.
func observe(ctx context.Context, s *broker.Session, m *fsm.Machine, request native.Frame) (native.Observation, error) {
	queue := func(name string) (native.Observation, error) {
		q, _ := m.Queue(s.Vhost.Number, name)
		return native.Observation{Version: q.Number, Next: q.Next}, nil
	}
	policy := func(operator bool, name string) (native.Observation, error) {
		all, err := s.Policies(ctx, operator, name)
		return versionOf(slices.DeleteFunc(all, func(p fsm.PolicyInfo) bool { return p.Name != name }), err)
	}
	user := func(name string) (native.Observation, error) {
		u, _, err := s.User(ctx, name)
		return versionOf(u, err)
	}
	permission := func(vhost, name string) (native.Observation, error) {
		p, _, err := s.Permission(ctx, vhost, name)
		return versionOf(p, err)
	}
	topics := func(vhost, name, exchange string) (native.Observation, error) {
		all, err := s.TopicPermissionsWhere(ctx, func(v, u string) bool { return v == vhost && u == name })
		return versionOf(slices.DeleteFunc(all, func(p fsm.TopicPermissionInfo) bool {
			return exchange != "" && p.Exchange != exchange
		}), err)
	}
	switch f := request.(type) {
	case *native.Purge:
		return queue(f.Name)
	case *native.QueueDelete:
		return queue(f.Name)
	case *native.Move:
		return queue(f.Queue)
	case *native.ExchangeDelete:
		e, _ := m.Exchange(s.Vhost.Number, f.Name)
		return native.Observation{Version: e.Number}, nil
	case *native.Unbind:
		return native.Observation{Version: m.BindingVersion(fsm.DeleteBinding{Vhost: s.Vhost.Number, Source: f.Exchange,
			Kind: fsm.DestinationKind(f.DestinationKind), Destination: f.Destination, Key: f.BindingKey,
			Arguments: f.Arguments})}, nil
	case *native.VhostPut:
		return native.Observation{}, nil // it changes nothing that exists
	case *native.VhostDelete:
		if _, _, err := s.User(ctx, ""); err != nil { // only an administrator may learn of other vhosts
			return versionOf(0, err)
		}
		v, _ := m.Vhost(f.Name)
		seen := native.Observation{Version: v.Number}
		m.VisitQueues(v.Number, func(q fsm.QueueInfo) { seen.Next += q.Number*queueWeight + q.Next })
		return seen, nil
	case *native.PolicyPut:
		return policy(f.Operator, f.Name)
	case *native.PolicyDelete:
		return policy(f.Operator, f.Name)
	case *native.LimitPut:
		owner := broker.LimitRow{User: f.User, Name: f.Name}
		if f.User == "" {
			owner.Vhost = s.Vhost.Name
		}
		all, err := s.Limits(ctx, owner.Vhost+owner.User)
		return versionOf(slices.DeleteFunc(all, func(l broker.LimitRow) bool { l.Value = 0; return l != owner }), err)
	case *native.UserPut:
		return user(f.Name)
	case *native.UserDelete:
		return user(f.Name)
	case *native.PermissionPut:
		return permission(f.Vhost, f.User)
	case *native.PermissionDelete:
		return permission(f.Vhost, f.User)
	case *native.TopicPermissionPut:
		return topics(f.Vhost, f.User, f.Exchange)
	case *native.TopicPermissionDelete:
		return topics(f.Vhost, f.User, f.Exchange)
	}
	return native.Observation{}, fmt.Errorf("cannot observe %s", request.FrameType())
}

// versionOf hashes the result of a lookup. If the user may not read a setting, it may not change it
// either, and the request itself is left to report that.
func versionOf[T any](value T, err error) (native.Observation, error) {
	if err != nil && broker.AsError(err).Code == fsm.AccessRefused {
		return native.Observation{}, nil
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%v", value))
	return native.Observation{Version: binary.BigEndian.Uint64(sum[:])}, err
}
