package federation

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/bridge/shovel"
	"github.com/warrenmq/warren/cluster/ratelog"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// maxLinks limits the links of a vhost. No more than these could get a slot.
const maxLinks = 1024

// Planner keeps one link for each federated object and each of its upstreams.
type Planner struct {
	clusterName func() string
	memory      int64
	log         *slog.Logger
	leftovers   ratelog.Limiter
	problems    atomic.Pointer[[]string]

	// These fields belong to Plan.
	watch  broker.ParameterWatch
	first  bool // the links continue those of the previous leader
	vhosts map[fsm.VhostInfo]plan
}

// plan holds the links of a vhost, and what they were derived from.
type plan struct {
	cluster    string
	version    uint64 // see fsm.Machine.FederationVersion
	parameters []fsm.ParameterInfo

	links   map[identity]*link
	free    *atomic.Int64 // see bindingMemory
	problem string        // why links are missing
}

// NewPlanner returns a Planner. memory limits each vhost's copies of bindings, in bytes; 0 is the default.
func NewPlanner(clusterName func() string, memory int64, log *slog.Logger) *Planner {
	return &Planner{clusterName: clusterName, memory: cmp.Or(memory, defaultMemory), log: log,
		leftovers: ratelog.Limiter{Burst: 20}}
}

// Plan implements shovel.Config.Managed. It also wakes the links whose bindings have changed.
func (p *Planner) Plan(watch broker.ParameterWatch) (shovels []*shovel.Managed) {
	if p.first = p.watch != watch; p.first {
		p.watch, p.vhosts = watch, map[fsm.VhostInfo]plan{}
	}
	var problems []string
	defer p.problems.Store(&problems)
	if watch.State() == nil || len(p.vhosts) == 0 && len(watch.State().Upstreams("")) == 0 {
		return nil
	}
	parameters, cluster := byVhost(watch.List()), p.clusterName()
	for v, before := range p.vhosts {
		if parameters[v] == nil {
			p.markRemoved(v, before, plan{})
			delete(p.vhosts, v)
		}
	}
	for v, list := range parameters {
		before, version := p.vhosts[v], watch.State().FederationVersion(v.Number)
		if before.cluster != cluster || before.version != version || !slices.Equal(before.parameters, list) {
			next := plan{cluster: cluster, version: version, parameters: list, links: map[identity]*link{}}
			if next.free = before.free; next.free == nil {
				next.free = new(atomic.Int64)
				next.free.Store(p.memory)
			}
			next.problem = p.addLinks(v, before, next)
			p.markRemoved(v, before, next)
			p.vhosts[v] = next
		}
		if problem := p.vhosts[v].problem; problem != "" {
			problems = append(problems, fmt.Sprintf("vhost %.60q lacks federation links: %s", v.Name, problem))
		}
		for _, l := range p.vhosts[v].links {
			l.checkBindings()
			shovels = append(shovels, &l.Managed)
		}
	}
	return shovels
}

// addLinks fills next.links, reusing those that are unchanged. It returns why some are missing, or "".
func (p *Planner) addLinks(v fsm.VhostInfo, before, next plan) (problem string) {
	r, resolved := newResolver(next.parameters), map[selector][]upstream{}
	for _, o := range federatedObjects(p.watch.State(), v.Number) {
		upstreams, known := resolved[o.selector]
		if !known {
			var err error
			if upstreams, err = r.resolve(o.selector); err != nil {
				problem = fmt.Sprintf("the %s of %s %.60q is invalid: %.200q", o.key, o.kind, o.name, err)
			}
			resolved[o.selector] = upstreams
		}
		if !r.spend(len(upstreams)) {
			return "its upstreams, sets and patterns take too long to evaluate"
		}
		for _, u := range upstreams {
			id := identify(next.cluster, o, &u)
			switch l := before.links[id]; {
			case next.links[id] != nil: // a set names the upstream twice
			case len(next.links) == maxLinks:
				return fmt.Sprintf("its policies ask for more than %d", maxLinks)
			case l != nil && l.number == o.number && l.Parameter == u.parameter && l.settings == u.LinkSettings:
				next.links[id] = l
			default:
				next.links[id] = newLink(id, o, &u, p.watch, p.reportLeftover)
				next.links[id].memory.free = next.free
				next.links[id].established.Store(p.first || l != nil && l.established.Load())
			}
		}
	}
	return problem
}

// markRemoved tells the exchange links that have no successor to remove what they have declared. In
// doubt it tells none, because the upstream would stop collecting messages.
func (p *Planner) markRemoved(v fsm.VhostInfo, before, next plan) {
	remaining := map[identity][]*link{}
	for id, l := range next.links {
		remaining[id.anyUpstream()] = append(remaining[id.anyUpstream()], l)
	}
	var removed []*link
	for id, l := range before.links {
		if next.links[id] == nil && id.kind == exchangeKind && !l.settings.KeepQueue {
			removed = append(removed, l)
		}
	}
	// Parameters and policies are read separately, and may be of different moments.
	certain := len(removed) > 0 && next.problem == "" &&
		(next.parameters == nil || slices.Equal(byVhost(p.watch.List())[v], next.parameters))
	for _, l := range removed {
		if !certain {
			p.reportLeftover(l, "the link may be needed again")
			continue
		}
		l.removed.Store(new(remaining[l.anyUpstream()]))
		if !l.attached.Load() {
			p.reportLeftover(l, "the link is not connected")
		}
	}
}

func (p *Planner) reportLeftover(l *link, reason string) {
	p.leftovers.Warn(p.log, "the queue of a removed federation link may remain on its upstream; delete it there if it is unused",
		"vhost", l.Parameter.Vhost.Name, "upstream", l.upstream, "queue", l.queueName(l.Spec.Source.URIs[0].Vhost),
		"reason", reason)
}

// object is an exchange or a queue whose policy has a federation key.
type object struct {
	selector
	number     uint64
	kind, name string
}

// federatedObjects lists those of a vhost, oldest first.
func federatedObjects(m *fsm.Machine, vhost uint64) (list []object) {
	selectors := map[*byte]selector{} // by definition, which the objects of a policy share
	add := func(o object, definition []byte) {
		s, known := selectors[&definition[0]]
		if !known {
			s.key, s.value, _ = fsm.FederationKey(definition)
			selectors[&definition[0]] = s
		}
		if o.selector = s; s.key != "" {
			list = append(list, o)
		}
	}
	exchanges := m.ListExchanges(vhost, nil)
	for e := range exchanges.Range(0, exchanges.Len()) {
		if len(e.Definition) > 0 && e.Name != "" && !e.Internal {
			add(object{number: e.Number, kind: exchangeKind, name: e.Name}, e.Definition)
		}
	}
	m.VisitQueues(vhost, func(q fsm.QueueInfo) { // a stream's definition has no federation key
		if len(q.Definition) > 0 && !q.Exclusive && !strings.HasPrefix(q.Name, "amq.") &&
			text(amqp091.Table(q.Arguments), purposeArgument) != purpose {
			add(object{number: q.Number, kind: queueKind, name: q.Name}, q.Definition)
		}
	})
	slices.SortFunc(list, func(a, b object) int { return cmp.Compare(a.number, b.number) })
	return list
}
