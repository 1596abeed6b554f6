package peer

import (
	"cmp"
	"maps"
	"slices"
	"sync"
)

// AddressBook maps server IDs to addresses, learned from gossip and from connection handshakes. It
// is safe for concurrent use.
//
// Gossip is authoritative for the members it reports alive, even if a boot counter decreased
// because an old data directory was restored (rule 18). Between two handshakes, the higher boot
// counter wins.
type AddressBook struct {
	mu      sync.Mutex
	members map[string]Member // by server ID
	alive   map[string]bool   // servers that gossip reports alive
	changed chan struct{}     // closed and replaced on every change

	isMember func(server string) bool
}

// MaxServers bounds the address book, so that unknown peers cannot exhaust memory. At the
// limit, servers that are neither alive nor cluster members are evicted.
const MaxServers = 1024

// NewAddressBook returns an empty address book. isMember selects the servers that are never
// evicted, and is called with the book's lock held.
func NewAddressBook(isMember func(server string) bool) *AddressBook {
	return &AddressBook{members: map[string]Member{}, alive: map[string]bool{},
		changed: make(chan struct{}), isMember: isMember}
}

// Learn records a member that a handshake identified.
func (b *AddressBook) Learn(m Member) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.learnLocked(m)
}

func (b *AddressBook) learnLocked(m Member) {
	old, known := b.members[m.Server]
	if m == old || known && m.Boots < old.Boots {
		return
	}
	if !known && len(b.members) >= MaxServers {
		maps.DeleteFunc(b.members, func(s string, _ Member) bool { return !b.alive[s] && !b.isMember(s) })
		if len(b.members) >= MaxServers {
			return
		}
	}
	b.members[m.Server] = m
	b.signal()
}

func (b *AddressBook) signal() {
	close(b.changed)
	b.changed = make(chan struct{})
}

// SetAlive replaces the set of members that gossip reports alive, and records their addresses.
func (b *AddressBook) SetAlive(members []Member) {
	b.mu.Lock()
	defer b.mu.Unlock()
	alive := make(map[string]bool, len(members))
	for _, m := range members {
		alive[m.Server] = true
	}
	b.alive = alive
	for _, m := range members {
		old, known := b.members[m.Server]
		if known && m.Boots < old.Boots {
			delete(b.members, m.Server)
		}
		if m.Clients == (Addresses{}) { // gossip omits long addresses, which a handshake then supplies
			m.Clients = old.Clients
		}
		b.learnLocked(m)
	}
}

// Lookup returns the last known metadata of a server.
func (b *AddressBook) Lookup(server string) (Member, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	m, ok := b.members[server]
	return m, ok
}

// Alive returns the members that gossip reports alive, sorted by node ID.
func (b *AddressBook) Alive() []Member {
	b.mu.Lock()
	defer b.mu.Unlock()
	var out []Member
	for s := range b.alive {
		if m, ok := b.members[s]; ok {
			out = append(out, m)
		}
	}
	slices.SortFunc(out, func(x, y Member) int { return cmp.Or(cmp.Compare(x.NodeID, y.NodeID), cmp.Compare(x.Server, y.Server)) })
	return out
}

// IsAlive reports whether gossip believes the server to be alive.
func (b *AddressBook) IsAlive(server string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.alive[server]
}

// Changed returns a channel that is closed when a server is added or its metadata changes.
func (b *AddressBook) Changed() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.changed
}
