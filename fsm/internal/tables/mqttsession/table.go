package mqttsession

import (
	"maps"
	"sync"

	"github.com/warrenmq/warren/fsm/internal/base/keyed"
	"github.com/warrenmq/warren/fsm/internal/base/scale"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

// Table holds the sessions of all vhosts. Only Put, Remove and DeleteVhost may change it. The zero
// value is empty.
type Table struct {
	keyed.Table[Session]
	byOwner map[command.Session]*Session
	members map[share][2]int // by QoS
}

// share identifies a shared subscription.
type share struct {
	vhost  uint64
	filter string
}

// OwnedBy returns a copy of a connection's session.
func (t *Table) OwnedBy(owner command.Session) (_ Session, found bool) {
	if s := t.byOwner[owner]; s != nil {
		return *s, true
	}
	return Session{}, false
}

// Members returns how many sessions have a shared subscription.
func (t *Table) Members(vhost uint64, filter string) int {
	n := t.members[share{vhost, filter}]
	return n[0] + n[1]
}

// IsReliable reports whether a shared subscription has a member above QoS 0.
func (t *Table) IsReliable(vhost uint64, filter string) bool {
	return t.members[share{vhost, filter}][1] > 0
}

// Connected returns how many sessions of a vhost have a connection.
func (t *Table) Connected(vhost uint64) uint64 { return t.Usage(vhost)[connections] }

// NeededScale returns the smallest factor whose limit allows the present number of sessions.
func (t *Table) NeededScale() scale.Factor {
	return scale.Of((t.Total()[keyed.Count]*100 + maxSessions - 1) / maxSessions)
}

// QueueNames returns a function that yields the main queues that a vhost's sessions have now. That
// function needs no lock.
func (t *Table) QueueNames(vhost uint64) func() map[string]bool {
	rows := t.WithPrefix(vhost, "")
	return sync.OnceValue(func() map[string]bool {
		names := map[string]bool{}
		for r := range rows.Range(0, rows.Len()) {
			names[topic.SessionQueue(r.Name)] = r.Value.Queue != 0
		}
		return names
	})
}

// Put adds or replaces a session.
func (t *Table) Put(r *keyed.Row[Session]) {
	if t.byOwner == nil {
		t.byOwner, t.members = map[command.Session]*Session{}, map[share][2]int{}
	}
	s, old := &r.Value, t.Get(r.Value.Vhost, r.Name)
	if n := len(s.Subscriptions); old != nil && n > 0 && n == len(old.Subscriptions) && &s.Subscriptions[0] == &old.Subscriptions[0] {
		delete(t.byOwner, old.Owner())
	} else {
		t.Remove(s.Vhost, s.Client)
		t.countShares(s, 1)
	}
	t.Set(s.Vhost, r)
	if s.Owner() != (command.Session{}) {
		t.byOwner[s.Owner()] = s
	}
}

// Remove removes a session, if it exists.
func (t *Table) Remove(vhost uint64, client string) {
	if s := t.Get(vhost, client); s != nil {
		delete(t.byOwner, s.Owner())
		t.countShares(s, -1)
		t.Delete(vhost, client)
	}
}

// DeleteVhost removes the sessions of a vhost.
func (t *Table) DeleteVhost(vhost uint64) {
	if t.Usage(vhost)[keyed.Count] > 0 {
		maps.DeleteFunc(t.byOwner, func(_ command.Session, s *Session) bool { return s.Vhost == vhost })
		maps.DeleteFunc(t.members, func(k share, _ [2]int) bool { return k.vhost == vhost })
	}
	t.Table.DeleteVhost(vhost)
}

func (t *Table) countShares(s *Session, change int) {
	for _, x := range s.Subscriptions.Shared() {
		k := share{s.Vhost, x.Filter}
		n := t.members[k]
		n[x.QoS] += change
		t.members[k] = n
		if n == [2]int{} {
			delete(t.members, k)
		}
	}
}

// Restart disconnects every session, and starts its timers again.
func (t *Table) Restart(now int64) {
	for _, s := range t.View().Values() {
		s.SetOwner(command.Session{}, now)
		t.Put(s.Row())
	}
}

// Hold holds every session that its client can resume. It does not postpone their wills.
func (t *Table) Hold(until int64) {
	for _, s := range t.View().Values() {
		if s.Expiry > 0 && s.Queue != s.Vhost { // see PostponeWill
			s.Will.Delay, s.hash = min(s.Will.Delay, s.Expiry), 0
			s.Hold(until)
			t.Put(s.Row())
		}
	}
}
