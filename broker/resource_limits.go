package broker

import (
	"context"
	"log/slog"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/permit"
	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/broker/internal/limit/quota"
	"github.com/warrenmq/warren/fsm"
)

// PutLimit sets or clears a limit of the session's vhost or, if c.User is set, of a user (see
// fsm.PutLimit). Existing objects and connections are not affected.
func (s *Session) PutLimit(ctx context.Context, c fsm.PutLimit) (err error) {
	defer s.permit.Audit("limit.put", &err, slog.String("vhost", s.Vhost.Name), slog.String("for_user", c.User),
		slog.String("name", c.Name), slog.Int64("value", c.Value))
	if err := s.permit.Require(auth.Administrator); err != nil {
		return err
	}
	if c.User == "" {
		if s.Vhost.Number == 0 {
			return errorf(fsm.NotFound, "NOT_FOUND - the connection has no vhost to limit; connect to one, or name a user")
		}
		c.Vhost = s.Vhost.Number
	}
	_, err = s.submissions.Call(ctx, c)
	return err
}

// LimitRow is a limit of a vhost or of a user.
type LimitRow struct {
	Vhost, User, Name string
	Value             int64
}

// Limits lists the limits of the vhosts and users whose name contains filter. Only an administrator
// sees those of other users and of their vhosts.
func (s *Session) Limits(ctx context.Context, filter string) (rows []LimitRow, err error) {
	if err := s.readBarrier(ctx); err != nil {
		return nil, err
	}
	viewer := s.permit.Access()
	if err := permit.AskAllVhosts(ctx, viewer.Principal); err != nil {
		return nil, err
	}
	all := viewer.Is(auth.Administrator)
	for _, v := range s.machine.Vhosts() {
		if contains(v.Name, filter) && (all || viewer.HasVhost(v)) {
			for name, n := range s.machine.VhostLimits(v.Number).All {
				rows = append(rows, LimitRow{Vhost: v.Name, Name: name, Value: n})
			}
		}
	}
	for _, user := range s.machine.LimitedUsers() {
		if contains(user, filter) && (all || user == viewer.Name) {
			for name, n := range s.machine.UserLimits(user).All {
				rows = append(rows, LimitRow{User: user, Name: name, Value: n})
			}
		}
	}
	return rows, nil
}

func (s *Session) quotaOwner() quota.Owner { return quota.Owner{Vhost: s.Vhost, User: s.Client.User} }

// asObject returns the session as the connection that quotas count.
func (s *Session) asObject() quota.Object {
	return quota.Connection(s.Client.Properties, s.Client.Node != "" && s.Client.Node != s.leadership.node.Self().NodeID)
}

// admitObject counts a new connection, channel or consumer, or refuses it. Those of an operator's
// session do not count.
func (s *Session) admitObject(o quota.Object) error {
	if s.operator {
		return nil
	}
	return s.leadership.usage.Admit(s.quotaOwner(), o)
}

// countObject counts a resumed object if n is 1, and removes any object if n is -1.
func (s *Session) countObject(o quota.Object, n int64) {
	if !s.operator {
		s.leadership.usage.Count(s.quotaOwner(), o, n)
	}
}

// reserve counts the memory of what a command would create, or refuses it. The caller calls release
// once the command is applied. A command that creates nothing is never refused.
func (s *Session) reserve(c fsm.Command) (release func(), err error) {
	var arguments []byte
	switch c := c.(type) {
	case fsm.PutQueue:
		arguments = c.Arguments
	case fsm.PutExchange:
		arguments = c.Arguments
	case fsm.PutBinding:
		arguments = c.Arguments
	}
	return s.reserveGrowth(s.machine.Growth(c), arguments)
}

func (s *Session) reserveGrowth(growth uint64, arguments []byte) (release func(), err error) {
	if growth == 0 {
		return func() {}, nil
	}
	usage, o := s.leadership.usage, quota.Declaration(growth, arguments)
	if err := usage.Admit(s.quotaOwner(), o); err != nil {
		return nil, err
	}
	return func() { usage.Count(s.quotaOwner(), o, -1) }, nil
}

// declare applies a command that may create an object, if there is memory for it.
func (s *Session) declare(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	release, err := s.reserve(c)
	if err != nil {
		return fsm.Result{}, err
	}
	defer release()
	return s.submissions.Call(ctx, c)
}

// holdings lists what the vhosts hold of a resource of this node.
func (b *Broker) holdings(cause flow.Cause) []flow.Holding {
	var clients *quota.Usage
	if l := b.current.Load(); l != nil {
		clients = l.usage
	}
	return quota.Holdings(cause, b.machine.VhostUsages(), clients)
}
