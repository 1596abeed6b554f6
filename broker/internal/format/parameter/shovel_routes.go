package parameter

import (
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
)

// ShovelRoutes tells between which vhosts shovels may carry messages. It ignores the hosts in their
// URIs, any of which may be this cluster. The zero value is ready. Safe for concurrent use.
type ShovelRoutes struct {
	current atomic.Bool

	mu     sync.Mutex
	parsed map[string]*shovelRoute   // by definition
	from   map[string][]*shovelRoute // by source vhost
}

type shovelRoute struct{ sources, destinations []string }

// Invalidate must be called when a parameter has changed. It does not block.
func (r *ShovelRoutes) Invalidate() { r.current.Store(false) }

// Connects reports whether a shovel, or a chain of shovels, leads from one vhost to another.
func (r *ShovelRoutes) Connects(parameters func() []fsm.ParameterInfo, from, to string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.current.Swap(true) {
		r.refresh(parameters())
	}
	followed, reached := map[*shovelRoute]bool{}, map[string]bool{}
	for next := []string{from}; len(next) > 0 && !reached[to]; next = next[1:] {
		if reached[next[0]] {
			continue
		}
		reached[next[0]] = true
		for _, route := range r.from[next[0]] {
			if !followed[route] {
				followed[route], next = true, append(next, route.destinations...)
			}
		}
	}
	return reached[to]
}

func (r *ShovelRoutes) refresh(parameters []fsm.ParameterInfo) {
	previous := r.parsed
	r.parsed, r.from = map[string]*shovelRoute{}, map[string][]*shovelRoute{}
	for _, p := range parameters {
		if p.Component != spec.Component {
			continue
		}
		route := previous[p.Value]
		if route == nil {
			route = new(shovelRoute)
			if s, err := spec.Parse(p.Value); err == nil {
				route.sources, route.destinations = vhostsOfURIs(s.Source.URIs), vhostsOfURIs(s.Destination.URIs)
			}
		}
		r.parsed[p.Value] = route
		for _, vhost := range route.sources {
			r.from[vhost] = append(r.from[vhost], route)
		}
	}
}

func vhostsOfURIs(uris []spec.URI) (vhosts []string) {
	for _, u := range uris {
		vhosts = append(vhosts, u.Vhost)
	}
	return vhosts
}
