package fsm

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/keyed"
	"github.com/warrenmq/warren/fsm/internal/base/scale"
	"github.com/warrenmq/warren/fsm/internal/tables/access"
	"github.com/warrenmq/warren/fsm/internal/tables/annotation"
	"github.com/warrenmq/warren/fsm/internal/tables/clients"
	"github.com/warrenmq/warren/fsm/internal/tables/dedup"
	"github.com/warrenmq/warren/fsm/internal/tables/delayid"
	"github.com/warrenmq/warren/fsm/internal/tables/mqttsession"
	"github.com/warrenmq/warren/fsm/internal/tables/parameters"
	"github.com/warrenmq/warren/fsm/internal/tables/policy"
	"github.com/warrenmq/warren/fsm/internal/tables/producer"
	"github.com/warrenmq/warren/fsm/internal/tables/retained"
	"github.com/warrenmq/warren/fsm/internal/tables/upload"
)

// tables holds the replicated data outside vhosts, exchanges, queues and bindings. Each table owns
// its indexes and its part of the state hash. A new table joins the functions in this file.
type tables struct {
	access       access.Table
	parameters   parameters.Table
	policies     *policy.Table
	records      sessionRecords
	clients      clients.Table // a part of records
	dedup        dedup.Table
	uploads      upload.Table
	producers    producer.Table
	annotations  annotation.Table
	failures     annotation.Table // see settle.go
	mqttSessions mqttsession.Table
	retained     retained.Table
	delayIDs     delayid.Table
	scale        scale.Factor
}

// LimitScale returns the percentage that the last ScaleLimits has set, or 100.
func (m *Machine) LimitScale() uint16 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return uint16(stateOf(m).scale.Percent())
}

func (s *state) initTables() {
	s.policies, s.dedup, s.records.byID = policy.NewTable(s.patterns), dedup.NewTable(), map[Session]SessionRecord{}
	s.access = access.NewTable(access.Environment{VhostName: s.vhostName, Patterns: s.patterns, Changed: s.accessChanged,
		Scale: &s.scale})
	record := func(kind EventKind) func(parameters.Key) {
		return func(key parameters.Key) {
			vhost, _ := s.vhostName(key.Vhost)
			s.events.recordParameter(kind, vhost, key)
		}
	}
	s.parameters = parameters.NewTable(parameters.Environment{
		Level:      func() uint16 { return s.featureLevel },
		VhostName:  s.vhostName,
		MaxShovels: func(vhost uint64) int64 { return s.vhosts[vhost].limits.value(limitShovels) },
		User:       s.access.User,
		Changed:    func() { s.entry.parametersChanged = true },
		Set:        record(EventParameterSet),
		Cleared:    record(EventParameterCleared),
	})
}

func (t *tables) hashSum() uint64 {
	return t.access.Sum() + t.parameters.Sum() + t.policies.Sum() + t.records.sum + t.dedup.Sum() + t.uploads.Sum() +
		t.producers.Sum() + t.annotations.Sum() + t.failures.Sum() + t.mqttSessions.Sum() + t.retained.Sum() + t.clients.Sum() +
		t.delayIDs.Sum() + t.scale.Sum()
}

// deleteVhost skips the tables whose rows belong to a session, an exchange or a queue.
func (t *tables) deleteVhost(number uint64, name string) {
	t.access.DeleteVhost(number)
	t.parameters.DeleteVhost(number, name)
	t.policies.DeleteVhost(number)
	t.producers.DeleteVhost(number)
	t.mqttSessions.DeleteVhost(number)
	t.retained.DeleteVhost(number)
}

// tablesView holds the tables that are too large to copy while Apply waits.
type tablesView struct {
	access                access.View
	windows               dedup.View
	producers             producer.View
	annotations, failures annotation.View
	mqttSessions          keyed.View[mqttsession.Session]
	retained              keyed.View[retained.Message]
	clients               clients.View
	delayIDs              delayid.View
}

// view copies the small tables into i, and returns the others.
func (t *tables) view(i *image) tablesView {
	i.v5.Parameters, i.v11.Shovels, i.federation.Upstreams = t.parameters.View()
	i.linkHold.LinksHeld = t.parameters.LinksHeld()
	i.Policies, i.keptPolicies.Kept, i.v30.Combinable = t.policies.View()
	i.sessions, i.Uploads, i.scale = t.records.view(), t.uploads.View(), t.scale
	i.v30.DelayIDLimit = t.delayIDs.Limit
	return tablesView{t.access.View(), t.dedup.View(), t.producers.View(), t.annotations.View(), t.failures.View(),
		t.mqttSessions.View(), t.retained.View(), t.clients.View(), t.delayIDs.View()}
}

// addTo completes a copy of the image that view has filled. It needs no lock.
func (v *tablesView) addTo(i *image) {
	i.accounts, i.Windows = v.access.Image(), v.windows.Images()
	i.v5.Parameters, i.sessions.Records = i.v5.Parameters.Sorted(), slices.Clone(i.sessions.Records)
	i.nativeClients = v.clients.Image()
	i.workQueues.DelayIDs, i.v30.DelayOrigins = v.delayIDs.Images()
	i.Producers, i.v11.ProducerVhosts = v.producers.Images()
	i.annotated.Annotations = append(v.annotations.Images(), v.failures.Images()...)
	i.mqtt = mqttSection{Sessions: v.mqttSessions.Values(), Retained: v.retained.Values()}
	for n := range i.mqtt.Sessions {
		i.mqttQueues.Former = append(i.mqttQueues.Former, i.mqtt.Sessions[n].Former())
		i.holds.Sessions = append(i.holds.Sessions, i.mqtt.Sessions[n].HeldUntil())
	}
}

// loadBeforeTopology loads the tables that need only the vhosts.
func (t *tables) loadBeforeTopology(i *image) error {
	t.scale, t.delayIDs.Limit = i.scale, i.v30.DelayIDLimit
	t.records.load(&i.sessions)
	t.clients.Load(&i.nativeClients)
	t.parameters.HoldLinks(i.linkHold.LinksHeld)
	if err := t.access.Load(&i.accounts); err != nil {
		return err
	}
	if err := t.parameters.Load(i.v5.Parameters, i.v11.Shovels, i.federation.Upstreams); err != nil {
		return err
	}
	return t.policies.Load(i.Policies, i.keptPolicies.Kept, i.v30.Combinable, i.v3.FeatureLevel)
}

// loadAfterTopology loads the other tables, once the exchanges and queues exist.
func (s *state) loadAfterTopology(i *image) error {
	for n, p := range i.Producers {
		if err := s.restoreProducer(i.producerVhost(n), p); err != nil {
			return err
		}
	}
	if err := s.dedup.Load(i.Windows); err != nil {
		return err
	}
	s.uploads.Load(i.Uploads)
	if err := s.restoreAnnotations(&i.annotated); err != nil {
		return err
	}
	if err := s.restoreDelayIDs(i.workQueues.DelayIDs, i.v30.DelayOrigins); err != nil {
		return err
	}
	return s.restoreMQTT(&i.mqtt, i.mqttQueues.Former, i.holds.Sessions)
}

// checkTables validates what loading the tables of a backup would not.
func (c *imageCheck) checkTables() {
	c.Policies.Check(&c.Report)
	c.v30.Combinable.Check(&c.Report)
	c.Windows.Check(&c.Report)
	c.keptPolicies.Kept.Check(&c.Report, c.LastNumber)
	c.checkProducers()
	c.accounts.Check(&c.Report, c.v3.FeatureLevel)
}

func (i *image) renumberTables(base, userBase uint64) {
	i.accounts.Renumber(base, userBase)
	i.v5.Parameters.Renumber(base)
	i.v11.Shovels.Renumber(base)
	i.federation.Upstreams.Renumber(base)
	i.Policies.Renumber(base)
	i.keptPolicies.Kept.Renumber(base)
	i.v30.Combinable.Renumber(base)
	i.Windows.Renumber(base)
	for n, vhost := range i.v11.ProducerVhosts {
		if vhost != producer.Unscoped {
			i.v11.ProducerVhosts[n] += base
		}
	}
	for n := range i.annotated.Annotations {
		i.annotated.Annotations[n].Queue += base
	}
	for n := range i.workQueues.DelayIDs {
		i.workQueues.DelayIDs[n].Queue += base
	}
	i.mqtt.renumber(base)
	i.mqttQueues.renumber(base)
	i.holds.Renumber(base)
	for n := range i.workQueues.Paused {
		i.workQueues.Paused[n] += base
	}
	for n := range i.v30.Uncounted {
		i.v30.Uncounted[n].Queue += base
	}
	for n := range i.earlierTTLs {
		i.earlierTTLs[n].Queue += base
	}
}
