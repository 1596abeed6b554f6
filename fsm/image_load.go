package fsm

import (
	"fmt"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
	"github.com/warrenmq/warren/fsm/store"
)

// loader builds a state from an image. It validates all references, because the image may come from
// another node.
type loader struct {
	*state
	image    *image
	messages map[uint64]*msgstore.Queue // by the number of their queue

	newExchanges map[uint64]*exchange
	newQueues    queueList // sections set their fields between makeQueues and insertQueues
}

// state builds a state from the image and the restored messages.
func (i *image) state(messages map[uint64]*msgstore.Queue) (*state, error) {
	s := newState()
	if err := i.fill(s, messages); err != nil {
		return nil, err
	}
	return s, nil
}

// fill adds the image and the restored messages to the empty state s. Each step may rely on those
// before it.
func (i *image) fill(s *state, messages map[uint64]*msgstore.Queue) error {
	l := &loader{state: s, image: i, messages: messages}
	err := l.run(i.loadGlobals, i.loadVhosts, i.v11.Limits.load, i.v5.loadSettings,
		i.scale.load, i.sessions.load, i.nativeClients.load, i.accounts.load, i.defaultLogins.load,
		i.loadParameters, i.loadPolicies)
	if err != nil {
		return err
	}
	defer s.policies.UseMatches(i.v11.Matches)()
	return l.run(i.loadExchanges, i.earlierTTLs.load, i.makeQueues,
		// The fields of queues.
		i.v17.Marks.load, i.mqttQueues.load, i.holds.load, i.workQueues.loadPaused, i.v30.Uncounted.load, i.trash.load,
		i.streamEnds.loadSubscriptions,
		i.insertQueues,
		// What refers to queues.
		i.mqttQueues.pair, i.loadBindings, i.streams.load, i.streamNames.load, i.loadProducers, i.loadUploadsAndWindows,
		i.streamEnds.load, i.annotated.load, i.workQueues.loadDelayIDs, i.mqtt.load, i.console.load, i.restore.load)
}

func (l *loader) run(steps ...func(*loader) error) error {
	for _, step := range steps {
		if err := step(l); err != nil {
			return err
		}
	}
	return nil
}

func (i *image) loadGlobals(l *loader) error {
	l.globals = globals{index: i.Index, term: i.Term, clock: i.Clock, realTime: i.v17.RealTime, cluster: i.Cluster,
		leader: i.Leader, boots: i.Boots, lastNumber: i.LastNumber, cursor: dropCursor{i.Cursor[0], i.Cursor[1]},
		featureLevel: i.v3.FeatureLevel, strategyExempt: i.v3.StrategyExempt}
	if !l.realTime.Load(l.clock) {
		return fmt.Errorf("%w: the clock offsets are invalid", store.ErrManifest)
	}
	for at, n := range l.counters.all() {
		if at < len(i.Counters) {
			*n = i.Counters[at]
		}
	}
	for _, u := range i.Users {
		l.setUserLimits(u.Name, resourceLimits{limitConnections: u.Limits[0], limitChannels: u.Limits[1], limitRate: u.Rate})
	}
	return nil
}

func (i *image) loadVhosts(l *loader) error {
	for _, v := range i.Vhosts {
		object := l.insertVhost(v.Number, v.Name,
			resourceLimits{limitConnections: v.Limits[0], limitQueues: v.Limits[1], limitBytes: v.Bytes, limitRate: v.Rate})
		for _, w := range v.Waiting {
			l.countDelayed(object, w.Exchange, int(w.Messages))
		}
	}
	return nil
}

func (i *image) loadExchanges(l *loader) error {
	l.newExchanges = make(map[uint64]*exchange, len(i.Exchanges))
	for _, e := range i.Exchanges {
		v := l.vhosts[e.Vhost]
		if v == nil {
			return imagecheck.Missing("exchange", e.Number, "vhost", e.Vhost)
		}
		l.newExchanges[e.Number] = &exchange{number: e.Number, vhost: v, name: e.Name, kind: e.Kind, durable: e.Durable,
			autoDelete: e.AutoDelete, internal: e.Internal, arguments: e.Arguments}
		l.insertExchange(l.newExchanges[e.Number])
	}
	return nil
}

func (i *image) makeQueues(l *loader) error {
	for _, q := range i.Queues {
		v, m := l.vhosts[q.Vhost], l.messages[q.Number]
		switch {
		case v == nil:
			return imagecheck.Missing("queue", q.Number, "vhost", q.Vhost)
		case m == nil:
			return imagecheck.Missing("queue", q.Number, "list of messages", q.Number)
		case !m.RestoreArrivals(q.Arrivals):
			return fmt.Errorf("%w: queue %d has invalid arrival times", store.ErrManifest, q.Number)
		}
		l.newQueues = append(l.newQueues, &queue{number: q.Number, vhost: v, name: q.Name, durable: q.Durable,
			exclusive: q.Exclusive, autoDelete: q.AutoDelete, arguments: q.Arguments, messages: *m,
			owner: Session{Term: q.OwnerTerm, Number: q.OwnerNumber},
			queueState: queueState{mark: q.Mark, redeliveryMark: q.Suspicion, hadConsumer: q.HadConsumer, inUse: q.InUse,
				unusedSince: q.UnusedSince, pendingClaims: q.Awaited, draining: q.Lingers}})
	}
	return nil
}

func (*image) insertQueues(l *loader) error {
	for _, q := range l.newQueues {
		l.insertQueue(q)
	}
	return nil
}

func (i *image) loadBindings(l *loader) error {
	for _, b := range i.Bindings {
		object := &binding{source: l.newExchanges[b.Source], queue: l.queues[b.Destination],
			exchange: l.newExchanges[b.Destination], key: b.Key, arguments: b.Arguments}
		if object.source == nil || object.queue == nil && object.exchange == nil {
			return imagecheck.Missing("binding from exchange", b.Source, "destination", b.Destination)
		}
		l.insertBinding(object)
	}
	return nil
}

func (i *image) loadUploadsAndWindows(l *loader) error {
	l.uploads.Load(i.Uploads)
	return l.dedup.Load(i.Windows)
}
