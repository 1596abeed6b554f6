package fsm

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
	"github.com/warrenmq/warren/fsm/internal/rules/route/routetest"
)

// modelHeaders reports whether a message matches the arguments of a headers binding. It compares
// all values as strings.
func modelHeaders(arguments, properties []byte) bool {
	want, _ := table.Parse(arguments, nil)
	have := map[string]string{}
	for _, f := range table.Headers(properties, nil) {
		have[f.Name] = string(f.Value)
	}
	mode := "all"
	for _, f := range want {
		if f.Name == "x-match" {
			mode = string(f.Value)
		}
	}
	matched, asked := 0, 0
	for _, f := range want {
		if f.Name == "x-match" || strings.HasPrefix(f.Name, "x-") && !strings.HasSuffix(mode, "-with-x") {
			continue
		}
		asked++
		if v, ok := have[f.Name]; ok && (f.Tag == 'V' || v == string(f.Value)) {
			matched++
		}
	}
	if strings.HasPrefix(mode, "any") {
		return matched > 0
	}
	return matched == asked
}

// The CC and BCC headers used in randomly generated messages.
var (
	drawnCC  = array("CC", "a.b", "q0", int32(1), "x0")
	drawnBCC = array("BCC", "a", "q1")
)

func modelKeys(p *Publish) []string {
	keys := []string{p.RoutingKey}
	if bytes.Contains(p.Properties, drawnCC) {
		keys = append(keys, "a.b", "q0", "x0")
	}
	if bytes.Contains(p.Properties, drawnBCC) {
		keys = append(keys, "a", "q1")
	}
	return keys
}

// modelRead returns the properties as Read returns them. The headers must be the first property.
func modelRead(p []byte) []byte {
	before, after, ok := bytes.Cut(p, drawnBCC)
	if !ok {
		return p
	}
	out := append(bytes.Clone(before), after...)
	binary.BigEndian.PutUint32(out[2:], binary.BigEndian.Uint32(out[2:])-uint32(len(drawnBCC)))
	return out
}

func (m *model) matches(b *modelBinding, p *Publish) bool {
	switch b.source.routes {
	case route.Direct:
		return slices.Contains(modelKeys(p), b.key)
	case route.Topic:
		return slices.ContainsFunc(modelKeys(p), func(key string) bool { return routetest.TopicMatches(b.key, key) })
	case route.Headers:
		return modelHeaders(b.arguments, p.Properties)
	case route.ConsistentHash:
		return !slices.ContainsFunc(m.bindings, func(o *modelBinding) bool {
			return o.source == b.source && o.distance(p.RoutingKey) < b.distance(p.RoutingKey)
		})
	}
	return true
}

// distance is the reference definition of weighted rendezvous hashing: the lowest distance wins.
func (b *modelBinding) distance(key string) float64 {
	var seed uint64
	if b.queue != nil {
		seed = digest.String(digest.SeedQueue, b.queue.name)
	} else {
		seed = digest.String(digest.SeedExchange, b.exchange.name)
	}
	weight, _ := strconv.ParseFloat(b.key, 64)
	return -math.Log1p(-float64(digest.Mix(seed, digest.String(0, key))>>32)/(1<<32)) / weight
}

// modelRouting is what a message reaches.
type modelRouting struct {
	from                      origin
	seen                      map[*modelExchange]bool
	reached                   map[*modelQueue]bool
	delays, passed, duplicate []*modelExchange
}

// routeFrom routes a message from e, which may be nil.
func (m *model) routeFrom(e *modelExchange, p *Publish, from origin) *modelRouting {
	r := &modelRouting{from: from, seen: map[*modelExchange]bool{}, reached: map[*modelQueue]bool{}}
	m.route(e, p, r)
	slices.SortFunc(r.delays, func(a, b *modelExchange) int { return int(a.number) - int(b.number) })
	return r
}

func (m *model) route(e *modelExchange, p *Publish, r *modelRouting) {
	if e == nil || r.seen[e] {
		return
	}
	r.seen[e] = true
	delays := r.from == fromPublisher
	if e.vhost.delayByExchange {
		delays = e.kind == route.DelayedMessage && r.from != fromDelay
	}
	if delays && modelDelay(p.Properties) > 0 {
		r.delays = append(r.delays, e)
		return
	}
	duplicate := r.from != fromMove && e.cache.has(p, m.clock)
	if duplicate {
		r.duplicate = append(r.duplicate, e)
	} else {
		r.passed = append(r.passed, e)
	}
	reached := r.reached
	found := false
	if e.name == "" {
		for _, key := range modelKeys(p) {
			if q := m.queue(e.vhost, key); q != nil {
				reached[q], found = true, true
			}
		}
	}
	for _, b := range m.bindings {
		if b.source == e && !duplicate && m.matches(b, p) {
			found = true
			if b.queue != nil {
				reached[b.queue] = true
			} else {
				m.route(b.exchange, p, r)
			}
		}
	}
	if !found && e.alternate != "" {
		m.route(m.exchange(e.vhost, e.alternate), p, r)
	}
}
