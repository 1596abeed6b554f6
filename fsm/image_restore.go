package fsm

import (
	"fmt"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
	"github.com/warrenmq/warren/fsm/store"
)

// state builds a state from the image and the restored messages. It validates all references,
// because the image may come from another node.
func (i *image) state(queues map[uint64]*msgstore.Queue) (*state, error) {
	s := newState()
	if err := i.fill(s, queues); err != nil {
		return nil, err
	}
	return s, nil
}

// fill adds the image and the restored messages to the empty state s.
func (i *image) fill(s *state, queues map[uint64]*msgstore.Queue) error {
	s.index, s.term, s.clock, s.cluster, s.leader = i.Index, i.Term, i.Clock, i.Cluster, i.Leader
	s.featureLevel, s.strategyExempt = i.v3.FeatureLevel, i.v3.StrategyExempt
	s.lastNumber, s.producers.LastStamp = i.LastNumber, i.LastStamp
	s.recovery = i.holds.Recovery
	s.cursor = dropCursor{i.Cursor[0], i.Cursor[1]}
	if s.realTime = i.v17.RealTime; !s.realTime.Load(s.clock) {
		return fmt.Errorf("%w: the clock offsets are invalid", store.ErrManifest)
	}
	for at, n := range s.counters.all() {
		if at < len(i.Counters) {
			*n = i.Counters[at]
		}
	}
	for _, b := range i.Boots {
		s.boots = append(s.boots, MemberBoot{Server: b.Server, Boot: b.Boot})
	}
	exchanges := make(map[uint64]*exchange, len(i.Exchanges))
	for _, u := range i.Users {
		s.setUserLimits(u.Name, resourceLimits{limitConnections: u.Limits[0], limitChannels: u.Limits[1], limitRate: u.Rate})
	}
	for _, v := range i.Vhosts {
		object := s.insertVhost(v.Number, v.Name,
			resourceLimits{limitConnections: v.Limits[0], limitQueues: v.Limits[1], limitBytes: v.Bytes, limitRate: v.Rate})
		for _, w := range v.Waiting {
			s.countDelayed(object, w.Exchange, int(w.Messages))
		}
	}
	if err := s.restoreLimits(i.v11.Limits); err != nil {
		return err
	}
	if err := s.restoreSectionV5(&i.v5); err != nil {
		return err
	}
	if err := s.tables.loadBeforeTopology(i); err != nil {
		return err
	}
	for _, v := range s.vhosts {
		for _, p := range v.policies.All() {
			s.charge(v, p.Size(), 1)
		}
	}
	defer s.policies.UseMatches(i.v11.Matches)()
	for _, e := range i.Exchanges {
		v := s.vhosts[e.Vhost]
		if v == nil {
			return imagecheck.Missing("exchange", e.Number, "vhost", e.Vhost)
		}
		exchanges[e.Number] = &exchange{number: e.Number, vhost: v, name: e.Name, kind: e.Kind, durable: e.Durable,
			autoDelete: e.AutoDelete, internal: e.Internal, arguments: e.Arguments}
		s.insertExchange(exchanges[e.Number])
	}
	marks, err := i.loadMarks()
	if err != nil {
		return err
	}
	for _, e := range i.earlierTTLs {
		if m := queues[e.Queue]; m == nil || !m.RestoreEarlierTTLs(e.TTLs) {
			return fmt.Errorf("%w: queue %d has invalid earlier TTLs", store.ErrManifest, e.Queue)
		}
	}
	uncounted := map[uint64]uint64{}
	for _, u := range i.v30.Uncounted {
		uncounted[u.Queue] = u.Upto
	}
	ofMQTT, holds := i.mqttQueues.queues(), i.holds.ByNumber()
	for _, q := range i.Queues {
		v, m := s.vhosts[q.Vhost], queues[q.Number]
		if v == nil {
			return imagecheck.Missing("queue", q.Number, "vhost", q.Vhost)
		}
		if m == nil {
			return imagecheck.Missing("queue", q.Number, "list of messages", q.Number)
		}
		if !m.RestoreArrivals(q.Arrivals) {
			return fmt.Errorf("%w: queue %d has invalid arrival times", store.ErrManifest, q.Number)
		}
		_, paused := slices.BinarySearch(i.workQueues.Paused, q.Number)
		s.insertQueue(&queue{number: q.Number, vhost: v, name: q.Name, durable: q.Durable, paused: paused,
			exclusive: q.Exclusive, autoDelete: q.AutoDelete, uncountedUpto: uncounted[q.Number],
			arguments: q.Arguments, owner: Session{Term: q.OwnerTerm, Number: q.OwnerNumber}, mark: q.Mark, redeliveryMark: q.Suspicion,
			hadConsumer: q.HadConsumer, inUse: q.InUse, unusedSince: q.UnusedSince, hold: holds[q.Number],
			pendingClaims: q.Awaited, draining: q.Lingers, marks: marks[q.Number], mqtt: ofMQTT[q.Number], messages: *m})
	}
	if err := s.pairQueues(&i.mqttQueues); err != nil {
		return err
	}
	for _, b := range i.Bindings {
		object := &binding{source: exchanges[b.Source], queue: s.queues[b.Destination],
			exchange: exchanges[b.Destination], key: b.Key, arguments: b.Arguments}
		if object.source == nil || object.queue == nil && object.exchange == nil {
			return imagecheck.Missing("binding from exchange", b.Source, "destination", b.Destination)
		}
		s.insertBinding(object)
	}
	if err := s.restoreStreams(&i.streams, i.v30.CursorOrigins); err != nil {
		return err
	}
	if err := s.loadAfterTopology(i); err != nil {
		return err
	}
	return s.restorePending(&i.restore, queues)
}
