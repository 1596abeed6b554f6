package redrive

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm"
)

// tracer traces the routes of dead letters in one vhost. It caches binding keys, so it serves one
// step of a move. Not safe for concurrent use.
type tracer struct {
	machine   *fsm.Machine
	vhost     uint64
	boundKeys map[string][]string // results of keysLeadingTo by queue name
}

// copyKey reports whether p is one of several copies, and returns the key for the permission check.
// It is if it has a CC header, or seems to have reached the queue that it died in by a CC or BCC key
// that it no longer has. BCC keys are not recorded, so those of the queue's bindings stand in for them.
func (r *tracer) copyKey(p fsm.Publish, origin *Origin) (key string, ok bool) {
	p.Vhost = r.vhost
	isOrigin := func(q fsm.TracedQueue) bool { return q.Name == origin.Queue }
	t, _ := r.machine.TraceUnique(&p, 0)
	if slices.ContainsFunc(t.Queues, isOrigin) {
		return p.RoutingKey, len(fsm.RoutingKeysInHeaders(p.Properties)) > 0
	}
	if t.Incomplete || len(t.Queues) < t.Enqueued+t.Full {
		return "", false
	}
	if p.Exchange == "" {
		return origin.Queue, p.RoutingKey != origin.Queue
	}
	keys := origin.keys
	// An exchange that hashes the key ignores BCC, and chooses other queues when its bindings change.
	if !slices.ContainsFunc(t.Exchanges, func(e fsm.TracedExchange) bool { return strings.HasSuffix(e.RoutesAs, "-hash") }) {
		if _, known := r.boundKeys[origin.Queue]; !known {
			r.boundKeys[origin.Queue] = keysLeadingTo(r.machine, p.Vhost, origin.Queue)
		}
		keys = slices.Concat(keys, r.boundKeys[origin.Queue])
	}
	for _, p.RoutingKey = range keys {
		if t, _ := r.machine.TraceUnique(&p, 0); slices.ContainsFunc(t.Queues, isOrigin) {
			return p.RoutingKey, true
		}
	}
	return "", false
}

// keysLeadingTo returns the distinct keys of the nearest bindings on the paths to a queue. A topic
// pattern matches itself, so each key can serve as a routing key.
func keysLeadingTo(machine *fsm.Machine, vhost uint64, queue string) (keys []string) {
	const maxBindings = 1024
	var sources []string
	visited := 0
	visit := func(kind fsm.DestinationKind, name string) {
		list := machine.ListBindingsTo(vhost, kind, name)
		for b := range list.Range(0, min(list.Len(), maxBindings-visited)) {
			visited++
			if len(keys) < maxOriginKeys && !slices.Contains(keys, b.Key) {
				keys = append(keys, b.Key)
			}
			if b.Source != "" && !slices.Contains(sources, b.Source) {
				sources = append(sources, b.Source)
			}
		}
	}
	visit(fsm.ToQueue, queue)
	for i := 0; i < len(sources) && visited < maxBindings; i++ {
		visit(fsm.ToExchange, sources[i])
	}
	return keys
}
