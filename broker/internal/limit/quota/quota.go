// Package quota admits connections, channels, consumers and declarations on the leader. It enforces
// the limits of vhosts and users, and divides the memory for such objects among the vhosts.
package quota

import (
	"sync"

	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/fsm"
)

// State is the part of fsm.Machine that Usage reads.
type State interface {
	VhostLimits(vhost uint64) fsm.Limits
	UserLimits(user string) fsm.Limits
	VhostSize(vhost uint64) fsm.VhostSize
}

// Flow is the part of flow.Controller that Usage reads.
type Flow interface {
	SmallestBudget() (node string, bytes uint64)
	Low() flow.Resources
}

// Owner is the vhost and the user that an object counts towards.
type Owner struct {
	Vhost fsm.VhostInfo
	User  string
}

// Usage counts the objects of clients. Safe for concurrent use; it calls nothing under its lock.
type Usage struct {
	state State
	flow  Flow

	mu     sync.Mutex
	vhosts map[uint64]tally // guarded by mu
	users  map[string]tally // guarded by mu
	all    tally            // guarded by mu

	dispatchers    map[string]int64 // their bytes by vhost name; guarded by mu
	allDispatchers int64            // guarded by mu
}

// New returns an empty Usage.
func New(state State, flow Flow) *Usage {
	return &Usage{state: state, flow: flow, vhosts: map[uint64]tally{}, users: map[string]tally{},
		dispatchers: map[string]int64{}}
}

// tally is a sum of objects.
type tally struct {
	count, memory [kinds]int64
	large         int64 // bytes of large arguments and client properties
}

func (t tally) plus(o Object, n int64) tally {
	if !o.uncounted {
		t.count[o.kind] += n
	}
	t.memory[o.kind] += n * o.memory
	t.large += n * o.large
	return t
}

func addTo[K comparable](m map[K]tally, key K, o Object, n int64) {
	if m[key] = m[key].plus(o, n); m[key] == (tally{}) {
		delete(m, key)
	}
}

// Count adds an object whatever the limits if n is 1, and removes it if n is -1.
func (u *Usage) Count(owner Owner, o Object, n int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.add(owner, o, n)
}

func (u *Usage) add(owner Owner, o Object, n int64) {
	addTo(u.vhosts, owner.Vhost.Number, o, n)
	addTo(u.users, owner.User, o, n)
	u.all = u.all.plus(o, n)
}

// CountDispatcher adds the dispatcher of a queue that is used for the first time if n is 1, and
// removes that of a deleted queue if n is -1. It counts as topology.
func (u *Usage) CountDispatcher(vhost string, n int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.allDispatchers += n * dispatcherBytes
	u.dispatchers[vhost] += n * dispatcherBytes
	if u.dispatchers[vhost] == 0 {
		delete(u.dispatchers, vhost)
	}
}

// Connections returns the open connections of a vhost, and those of a user in all vhosts.
func (u *Usage) Connections(vhost uint64, user string) (inVhost, byUser int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.vhosts[vhost].count[connection], u.users[user].count[connection]
}

// Channels returns the open channels of a user.
func (u *Usage) Channels(user string) int64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.users[user].count[channel]
}

// request is a new object, with everything that decides whether it is admitted.
type request struct {
	Owner
	Object
	vhostLimits, userLimits fsm.Limits
	size                    fsm.VhostSize
	budget                  uint64 // 0 if there is none
	alarm                   bool
	inVhost, byUser, all    tally
}

// Admit counts a new object, unless it exceeds a limit or its vhost's share of the memory. The caller
// removes it with Count.
func (u *Usage) Admit(owner Owner, o Object) error {
	r := request{Owner: owner, Object: o, size: u.state.VhostSize(owner.Vhost.Number), alarm: u.flow.Low()&flow.Memory != 0}
	// Apply enforces the limits on declarations. Refusing a large one here keeps it out of the log.
	if o.kind != declaration || o.large > 0 {
		r.vhostLimits, r.userLimits = u.state.VhostLimits(owner.Vhost.Number), u.state.UserLimits(owner.User)
	}
	_, r.budget = u.flow.SmallestBudget()
	u.mu.Lock()
	defer u.mu.Unlock()
	r.inVhost, r.byUser, r.all = u.vhosts[owner.Vhost.Number], u.users[owner.User], u.all
	r.size.Memory += uint64(u.dispatchers[owner.Vhost.Name])
	r.size.ClusterMemory += uint64(u.allDispatchers)
	if err := r.checkLimits(); err != nil {
		return err
	}
	if err := r.checkMemory(); err != nil {
		return err
	}
	u.add(owner, o, 1)
	return nil
}

func (r *request) checkLimits() error {
	reached := func(k kind, t *tally, limit int64) bool {
		return r.kind == k && !r.uncounted && limit >= 0 && t.count[k] >= limit
	}
	switch vhost, user := &r.vhostLimits, &r.userLimits; {
	case reached(connection, &r.inVhost, vhost.Connections):
		return r.refuse("access to vhost '%s' refused for user '%s': connection limit (%d) is reached",
			r.Vhost.Name, r.User, vhost.Connections)
	case reached(connection, &r.byUser, user.Connections):
		return r.refuse("connection refused for user '%s': user connection limit (%d) is reached", r.User, user.Connections)
	case reached(channel, &r.byUser, user.Channels):
		return r.refuse("number of channels opened for user '%s' has reached the maximum allowed user limit of (%d)",
			r.User, user.Channels)
	case reached(channel, &r.inVhost, vhost.Channels):
		return r.refuse("vhost '%s' has reached its max-channels (%d); close a channel or raise the limit",
			r.Vhost.Name, vhost.Channels)
	case reached(consumer, &r.inVhost, vhost.Consumers()):
		return r.refuse("vhost '%s' has reached its max-consumers (%d); cancel a consumer or raise the limit",
			r.Vhost.Name, vhost.Consumers())
	case r.large > 0 && vhost.TopologyBytes() >= 0 && int64(r.size.TopologyBytes)+r.inVhost.large+r.large > vhost.TopologyBytes():
		return r.refuse("vhost '%s' would exceed its max-topology-bytes (%d) with the %d bytes of this %s's arguments or "+
			"properties; send fewer or raise the limit", r.Vhost.Name, vhost.TopologyBytes(), r.large, r.kind)
	}
	return nil
}

// refuse returns an error that closes the connection only if no channel can carry it.
func (r *request) refuse(format string, args ...any) error {
	if r.kind == connection || r.kind == channel {
		return failure.Errorf(fsm.NotAllowed, "NOT_ALLOWED - "+format, args...)
	}
	return failure.Errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - "+format, args...)
}
