package broker

import (
	"context"
	"log/slog"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

// PutLimit sets or clears a limit of the session's vhost or, if c.User is set, of a user (see
// fsm.PutLimit). Existing objects and connections are not affected.
func (s *Session) PutLimit(ctx context.Context, c fsm.PutLimit) (err error) {
	defer s.audit("limit.put", &err, slog.String("vhost", s.Vhost.Name), slog.String("for_user", c.User),
		slog.String("name", c.Name), slog.Int64("value", c.Value))
	if err := s.require(auth.Administrator); err != nil {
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
	viewer := s.access()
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

// countConnection adds to the usage of the session's vhost and user, unless it is an operator's.
func (s *Session) countConnection(by int64) {
	if !s.operator {
		s.leadership.usage.CountConnection(s.Vhost.Number, s.Client.User, by)
	}
}

// countChannel adds to the open channels, and to the user's usage unless the session is an operator's.
func (s *Session) countChannel(by int64) {
	s.stats.channels.Add(by)
	if !s.operator {
		s.leadership.usage.CountChannel(s.Client.User, by)
	}
}
