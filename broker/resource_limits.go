package broker

import (
	"context"
	"log/slog"
	"sync"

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
	machine, viewer := s.leadership.broker.machine, s.access()
	all := viewer.Is(auth.Administrator)
	for _, v := range machine.Vhosts() {
		if contains(v.Name, filter) && (all || viewer.HasVhost(v)) {
			for name, n := range machine.VhostLimits(v.Number).All {
				rows = append(rows, LimitRow{Vhost: v.Name, Name: name, Value: n})
			}
		}
	}
	for _, user := range machine.LimitedUsers() {
		if contains(user, filter) && (all || user == viewer.Name) {
			for name, n := range machine.UserLimits(user).All {
				rows = append(rows, LimitRow{User: user, Name: name, Value: n})
			}
		}
	}
	return rows, nil
}

// usage counts the client connections and channels that limits apply to. The zero value is empty.
// Safe for concurrent use.
type usage struct {
	vhostConnections counts[uint64]
	userConnections  counts[string]
	userChannels     counts[string]
}

// counts holds a number for each key, and forgets the keys whose number is 0.
type counts[K comparable] struct {
	mu    sync.Mutex
	byKey map[K]int64 // guarded by mu
}

func (c *counts[K]) add(key K, by int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch n := c.byKey[key] + by; {
	case n == 0:
		delete(c.byKey, key)
	case c.byKey == nil:
		c.byKey = map[K]int64{key: n}
	default:
		c.byKey[key] = n
	}
}

func (c *counts[K]) of(key K) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byKey[key]
}

func (u *usage) countConnection(s *Session, by int64) {
	if !s.operator {
		u.vhostConnections.add(s.Vhost.Number, by)
		u.userConnections.add(s.Client.User, by)
	}
}

func (u *usage) countChannel(s *Session, by int64) {
	if !s.operator {
		u.userChannels.add(s.Client.User, by)
	}
}

// admitConnection refuses a connection if its vhost or user has reached the connection limit. The
// caller holds mu.
func (l *leadership) admitConnection(s *Session) error {
	machine, user := l.broker.machine, s.Client.User
	ofVhost, ofUser := machine.VhostLimits(s.Vhost.Number).Connections, machine.UserLimits(user).Connections
	if s.operator {
		return nil
	}
	inVhost, byUser := l.usage.vhostConnections.of(s.Vhost.Number), l.usage.userConnections.of(user)
	switch {
	case ofVhost >= 0 && inVhost >= ofVhost:
		return errorf(fsm.NotAllowed, "NOT_ALLOWED - access to vhost '%s' refused for user '%s': connection limit (%d) is reached",
			s.Vhost.Name, user, ofVhost)
	case ofUser >= 0 && byUser >= ofUser:
		return errorf(fsm.NotAllowed, "NOT_ALLOWED - connection refused for user '%s': user connection limit (%d) is reached",
			user, ofUser)
	}
	return nil
}

// admitChannel refuses a channel if the session's user has reached the channel limit, counted over
// all connections.
func (l *leadership) admitChannel(by *Session) error {
	user := by.Client.User
	limit := l.broker.machine.UserLimits(user).Channels
	if limit >= 0 && !by.operator && l.usage.userChannels.of(user) >= limit {
		return errorf(fsm.NotAllowed, "NOT_ALLOWED - number of channels opened for user '%s' has reached the maximum allowed user limit of (%d)",
			user, limit)
	}
	return nil
}
