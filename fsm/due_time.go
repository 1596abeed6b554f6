package fsm

import (
	"maps"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/deliverat"
)

// dueHeaders is derived state: the values of deliver-at-header in all vhosts. The zero value is empty.
type dueHeaders struct {
	queues  map[string]int // by header
	changed bool           // a header has come or gone since names was last called
}

// replace records that a queue has changed its header. "" stands for none.
func (d *dueHeaders) replace(before, now string) {
	if before == now {
		return
	}
	if d.queues == nil {
		d.queues = map[string]int{}
	}
	if now != "" {
		d.queues[now]++
		d.changed = d.changed || d.queues[now] == 1
	}
	if before != "" {
		d.queues[before]--
		if d.queues[before] == 0 {
			delete(d.queues, before)
			d.changed = true
		}
	}
}

// publishDueHeaders lets CheckDueTime, which takes no lock for most messages, see the state's headers.
func publishDueHeaders(m *Machine) {
	d := &stateOf(m).dueHeaders
	m.dueHeaders.Store(new(maps.Clone(d.queues)))
	d.changed = false
}

// HasDueHeaders reports whether CheckDueTime can refuse anything. It takes no lock.
func (m *Machine) HasDueHeaders() bool {
	names := m.dueHeaders.Load()
	return names != nil && len(*names) > 0 && m.FeatureLevel() >= feature.DueTimes
}

// CheckDueTime refuses a publish if a queue that it reaches cannot use the value in its deliver-at-header,
// and would therefore deliver it at once. now is the real time in Unix ms.
func (m *Machine) CheckDueTime(p *Publish, now int64) Result {
	if !m.HasDueHeaders() {
		return Result{}
	}
	names, level := m.dueHeaders.Load(), m.FeatureLevel()
	var fields [16]table.Field
	for _, f := range table.Headers(p.Properties, fields[:0]) {
		if (*names)[f.Name] == 0 {
			continue
		}
		if err := deliverat.Check(f, now, level); err != nil {
			if queue, found := m.findDueQueue(p, f.Name); found {
				return refuse(PreconditionFailed, "header '%s', the due time for queue '%s', %v", f.Name, queue, err)
			}
		}
	}
	return Result{}
}

// findDueQueue returns the name of a destination of p that takes its due time from a header.
func (m *Machine) findDueQueue(p *Publish, header string) (name string, found bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	m.estimating.Lock()
	defer m.estimating.Unlock()
	s := stateOf(m)
	v := s.vhosts[p.Vhost]
	if v == nil {
		return "", false
	}
	r := &s.router
	r.estimating = true
	r.withinLimit(v, func() { s.route(v.exchanges[p.Exchange], p.RoutingKey, p.Properties, fromPublisher) })
	r.estimating = false
	if r.routesNow { // x-delay takes precedence
		return "", false
	}
	for _, q := range r.queues {
		if q.rules.DeliverAtHeader == header {
			return q.name, true
		}
	}
	return "", false
}
