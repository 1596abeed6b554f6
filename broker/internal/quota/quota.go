// Package quota enforces the limits on the connections and channels of vhosts and users.
package quota

import (
	"sync"

	"github.com/warrenmq/warren/broker/internal/failure"
	"github.com/warrenmq/warren/fsm"
)

// Usage counts the client connections and channels that limits apply to. The zero value is empty.
// Safe for concurrent use.
type Usage struct {
	vhostConnections counts[uint64]
	userConnections  counts[string]
	userChannels     counts[string]
}

// CountConnection adds 1 for an opened connection, or -1 for a closed one.
func (u *Usage) CountConnection(vhost uint64, user string, by int64) {
	u.vhostConnections.add(vhost, by)
	u.userConnections.add(user, by)
}

// CountChannel is CountConnection for a channel.
func (u *Usage) CountChannel(user string, by int64) { u.userChannels.add(user, by) }

// Connections returns the open connections of a vhost, and those of a user in all vhosts.
func (u *Usage) Connections(vhost uint64, user string) (inVhost, byUser int64) {
	return u.vhostConnections.of(vhost), u.userConnections.of(user)
}

// Channels returns the open channels of a user.
func (u *Usage) Channels(user string) int64 { return u.userChannels.of(user) }

// AdmitConnection refuses a connection if its vhost or user has reached the connection limit. The
// caller keeps other connections from being admitted until it has called CountConnection.
func (u *Usage) AdmitConnection(machine *fsm.Machine, vhost fsm.VhostInfo, user string) error {
	ofVhost, ofUser := machine.VhostLimits(vhost.Number).Connections, machine.UserLimits(user).Connections
	inVhost, byUser := u.Connections(vhost.Number, user)
	switch {
	case ofVhost >= 0 && inVhost >= ofVhost:
		return failure.Errorf(fsm.NotAllowed, "NOT_ALLOWED - access to vhost '%s' refused for user '%s': connection limit (%d) is reached",
			vhost.Name, user, ofVhost)
	case ofUser >= 0 && byUser >= ofUser:
		return failure.Errorf(fsm.NotAllowed, "NOT_ALLOWED - connection refused for user '%s': user connection limit (%d) is reached",
			user, ofUser)
	}
	return nil
}

// AdmitChannel refuses a channel if its user has reached the channel limit, counted over
// all connections.
func (u *Usage) AdmitChannel(machine *fsm.Machine, user string) error {
	limit := machine.UserLimits(user).Channels
	if limit >= 0 && u.Channels(user) >= limit {
		return failure.Errorf(fsm.NotAllowed, "NOT_ALLOWED - number of channels opened for user '%s' has reached the maximum allowed user limit of (%d)",
			user, limit)
	}
	return nil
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
