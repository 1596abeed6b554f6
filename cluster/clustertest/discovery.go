package clustertest

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster"
)

// Directory replaces gossip in tests. Every member sees each update immediately, regardless of
// network partitions. It is safe for concurrent use.
type Directory struct {
	mu           sync.Mutex // guards the fields below
	members      map[string]cluster.Member
	participants map[*participant]struct{}
}

// NewDirectory returns an empty directory.
func NewDirectory() *Directory {
	return &Directory{members: map[string]cluster.Member{}, participants: map[*participant]struct{}{}}
}

// Join adds a member to the directory. Use it as cluster.Config.Discovery.
func (d *Directory) Join(self cluster.Member) (cluster.Discovery, error) {
	p := &participant{d: d, server: self.Server, changed: make(chan struct{}, 1)}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.participants[p] = struct{}{}
	d.put(self)
	return p, nil
}

// put stores a member and notifies all participants. The caller holds mu.
func (d *Directory) put(m cluster.Member) {
	d.members[m.Server] = m
	d.notify()
}

func (d *Directory) notify() {
	for p := range d.participants {
		select {
		case p.changed <- struct{}{}:
		default:
		}
	}
}

// Forget removes a server, as gossip does some time after the server crashes.
func (d *Directory) Forget(server string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.members, server)
	d.notify()
}

type participant struct {
	d       *Directory
	server  string
	changed chan struct{}
	once    sync.Once
}

func (p *participant) Members() []cluster.Member {
	p.d.mu.Lock()
	defer p.d.mu.Unlock()
	return slices.SortedFunc(maps.Values(p.d.members), func(a, b cluster.Member) int {
		if a.Server < b.Server {
			return -1
		}
		return 1
	})
}

func (p *participant) Changed() <-chan struct{} { return p.changed }

func (p *participant) Update(self cluster.Member) error {
	p.d.mu.Lock()
	defer p.d.mu.Unlock()
	p.d.put(self)
	return nil
}

func (p *participant) Leave(time.Duration) error {
	p.d.Forget(p.server)
	return nil
}

func (p *participant) Close() error {
	p.once.Do(func() {
		p.d.mu.Lock()
		defer p.d.mu.Unlock()
		delete(p.d.participants, p)
		close(p.changed)
	})
	return nil
}
