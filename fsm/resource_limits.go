package fsm

import (
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/digest"
)

// resourceLimits holds the limits of a vhost or a user. Each field is the limit plus one, so that 0
// means unlimited.
type resourceLimits struct{ connections, queues, channels, bytes, rate uint64 }

// resourceLimit describes a named limit and whether it applies to vhosts, users or both.
type resourceLimit struct {
	name        string
	vhost, user bool
	in          func(*resourceLimits) *uint64
}

var resourceLimitList = []resourceLimit{
	{"max-connections", true, true, func(r *resourceLimits) *uint64 { return &r.connections }},
	{"max-queues", true, false, func(r *resourceLimits) *uint64 { return &r.queues }},
	{"max-channels", false, true, func(r *resourceLimits) *uint64 { return &r.channels }},
	{"max-bytes", true, false, func(r *resourceLimits) *uint64 { return &r.bytes }},
	{"max-publish-rate", true, true, func(r *resourceLimits) *uint64 { return &r.rate }},
}

// field returns the field for the named user or vhost limit, or nil if there is no such limit.
func (r *resourceLimits) field(name string, user bool) *uint64 {
	for i := range resourceLimitList {
		if l := &resourceLimitList[i]; l.name == name && (user && l.user || !user && l.vhost) {
			return l.in(r)
		}
	}
	return nil
}

func (r *resourceLimits) mix(h uint64) uint64 {
	if *r == (resourceLimits{}) {
		return h
	}
	h = digest.Mix(digest.Mix(digest.Mix(h, r.connections), r.queues), r.channels)
	if r.bytes != 0 || r.rate != 0 {
		h = digest.Mix(digest.Mix(h, r.bytes), r.rate)
	}
	return h
}

// maxLimitedUsers is the maximum number of users that can have limits.
const maxLimitedUsers = 65_536

func (s *state) applyPutLimit(c *PutLimit) Result {
	if r := checkNames(nil, c.User); r.Code != OK {
		return r
	}
	limits, v := s.userLimits[c.User], s.vhosts[c.Vhost]
	if c.Vhost != 0 {
		if v == nil {
			return noVhost(c.Vhost)
		}
		limits = v.limits
	}
	field := limits.field(c.Name, c.Vhost == 0)
	switch {
	case field == nil:
		return refuse(PreconditionFailed, "unknown limit '%s': a virtual host has max-connections, max-queues, max-bytes and "+
			"max-publish-rate; a user has max-connections, max-channels and max-publish-rate", c.Name)
	case c.Name == "max-publish-rate" && c.Value == 0:
		return refuse(PreconditionFailed, "max-publish-rate must be at least 1 message per second; delete the limit to allow any rate")
	case c.Vhost == 0 && c.User == "":
		return refuse(PreconditionFailed, "a user limit needs a user name")
	case c.Vhost == 0 && c.Value >= 0 && s.userLimits[c.User] == (resourceLimits{}) && len(s.userLimits) >= maxLimitedUsers:
		return refuse(PreconditionFailed, "cannot set limits for more than %d users", maxLimitedUsers)
	}
	s.entry.resourcesChanged = true
	if *field = 0; c.Value >= 0 {
		*field = uint64(c.Value) + 1
	}
	if v != nil {
		s.recordVhostLimits(v, limits)
		s.sum -= v.hash
		v.limits = limits
		v.hash = v.digest()
		s.sum += v.hash
		return Result{}
	}
	s.setUserLimits(c.User, limits)
	return Result{}
}

func (s *state) setUserLimits(user string, limits resourceLimits) {
	if before, ok := s.userLimits[user]; ok {
		s.sum -= userDigest(user, before)
		delete(s.userLimits, user)
	}
	if limits != (resourceLimits{}) {
		s.userLimits[user] = limits
		s.sum += userDigest(user, limits)
	}
}

func userDigest(user string, limits resourceLimits) uint64 {
	return limits.mix(digest.String(digest.SeedUser, user))
}

// checkQueueLimit refuses a new queue if the vhost has reached its max-queues limit.
func checkQueueLimit(v *vhost, name string) Result {
	if v.limits.queues > 0 && uint64(len(v.queues)) >= v.limits.queues-1 {
		return refuse(PreconditionFailed, "cannot declare queue '%s': queue limit in vhost '%s' (%d) is reached", name,
			v.name, v.limits.queues-1)
	}
	return Result{}
}

// Limits holds the limits of a vhost or a user. A value of -1 means unlimited.
type Limits struct {
	Connections, Queues, Channels, Bytes int64
	PublishRate                          int64 // messages per second
}

func (r *resourceLimits) toLimits() Limits {
	return Limits{int64(r.connections) - 1, int64(r.queues) - 1, int64(r.channels) - 1, int64(r.bytes) - 1, int64(r.rate) - 1}
}

// All yields the name and value of each limit that is set, in a fixed order.
func (l Limits) All(yield func(name string, value int64) bool) {
	r := resourceLimits{uint64(l.Connections + 1), uint64(l.Queues + 1), uint64(l.Channels + 1),
		uint64(l.Bytes + 1), uint64(l.PublishRate + 1)}
	for i := range resourceLimitList {
		if n := *resourceLimitList[i].in(&r); n > 0 && !yield(resourceLimitList[i].name, int64(n)-1) {
			return
		}
	}
}

// VhostLimits returns the limits of a virtual host.
func (m *Machine) VhostLimits(vhost uint64) Limits {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if v := m.state.vhosts[vhost]; v != nil {
		return v.limits.toLimits()
	}
	return (&resourceLimits{}).toLimits()
}

// UserLimits returns the limits of a user.
func (m *Machine) UserLimits(user string) Limits {
	m.mu.RLock()
	defer m.mu.RUnlock()
	limits := m.state.userLimits[user]
	return limits.toLimits()
}

// PublishRates returns the max-publish-rate of each vhost (by number) and each user that has one.
func (m *Machine) PublishRates() (vhosts map[uint64]int64, users map[string]int64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	vhosts, users = make(map[uint64]int64), make(map[string]int64)
	for number, v := range m.state.vhosts {
		if v.limits.rate > 0 {
			vhosts[number] = int64(v.limits.rate) - 1
		}
	}
	for user, limits := range m.state.userLimits {
		if limits.rate > 0 {
			users[user] = int64(limits.rate) - 1
		}
	}
	return vhosts, users
}

// LimitedUsers returns the sorted names of the users that have limits.
func (m *Machine) LimitedUsers() []string {
	m.mu.RLock()
	users := slices.Collect(maps.Keys(m.state.userLimits))
	m.mu.RUnlock()
	slices.Sort(users)
	return users
}
