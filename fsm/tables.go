package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/base/keyed"
	"github.com/warrenmq/warren/fsm/internal/base/scale"
	"github.com/warrenmq/warren/fsm/internal/tables/access"
	"github.com/warrenmq/warren/fsm/internal/tables/annotation"
	"github.com/warrenmq/warren/fsm/internal/tables/clients"
	"github.com/warrenmq/warren/fsm/internal/tables/dedup"
	"github.com/warrenmq/warren/fsm/internal/tables/delayid"
	"github.com/warrenmq/warren/fsm/internal/tables/logout"
	"github.com/warrenmq/warren/fsm/internal/tables/mqttsession"
	"github.com/warrenmq/warren/fsm/internal/tables/parameters"
	"github.com/warrenmq/warren/fsm/internal/tables/policy"
	"github.com/warrenmq/warren/fsm/internal/tables/producer"
	"github.com/warrenmq/warren/fsm/internal/tables/retained"
	"github.com/warrenmq/warren/fsm/internal/tables/streamend"
	"github.com/warrenmq/warren/fsm/internal/tables/streamname"
	"github.com/warrenmq/warren/fsm/internal/tables/trash"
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
	trash        trash.Table
	streamNames  streamname.Table
	streamEnds   streamend.Table
	scale        scale.Factor
	logouts      logout.Table
	consoleKey   string
}

// LimitScale returns the percentage that the last ScaleLimits has set, or 100.
func (m *Machine) LimitScale() uint16 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return uint16(stateOf(m).scale.Percent())
}

func (s *state) initTables() {
	s.policies, s.dedup, s.records.byID = policy.NewTable(s.patterns), dedup.NewTable(), map[Session]SessionRecord{}
	s.trash.Release = s.releaseTrashPart
	s.access = access.NewTable(access.Environment{VhostName: s.vhostName, Patterns: s.patterns, Changed: s.accessChanged,
		Scale: &s.scale})
	record := func(kind EventKind) func(parameters.Key) {
		return func(key parameters.Key) {
			vhost, _ := s.vhostName(key.Vhost)
			s.events.recordParameter(kind, vhost, key)
			if key == (parameters.Key{Name: RabbitMQDefaultsParameter}) {
				s.resolveStreamRules()
			}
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
		t.delayIDs.Sum() + t.trash.Sum() + t.streamNames.Sum() + t.streamEnds.Sum() + t.scale.Sum() + t.logouts.Sum()
}

// deleteVhost skips the tables whose rows belong to a session, an exchange or a queue. The ends of
// streams outlast their vhost.
func (t *tables) deleteVhost(number uint64, name string) {
	t.access.DeleteVhost(number)
	t.parameters.DeleteVhost(number, name)
	t.policies.DeleteVhost(number)
	t.producers.DeleteVhost(number)
	t.mqttSessions.DeleteVhost(number)
	t.retained.DeleteVhost(number)
}

// tablesView holds copies of the small tables, and views of those that are too large to copy while
// Apply waits.
type tablesView struct {
	access             access.View
	parameters         parameters.Images
	shovels, upstreams parameters.Records
	linksHeld          bool
	policies           policy.Images
	keptPolicies       policy.KeptImages
	combinable         policy.CombinableImages
	scale              scale.Factor
	delayIDLimit       uint32
	lastStamp          uint64
	clientTables
}

// clientTables holds the tables about connections and messages, which a Draft omits.
type clientTables struct {
	records               []sessionImage
	clients               clients.View
	uploads               []upload.Image
	windows               dedup.View
	producers             producer.View
	annotations, failures annotation.View
	mqttSessions          keyed.View[mqttsession.Session]
	retained              keyed.View[retained.Message]
	delayIDs              delayid.View
	trash                 trash.Image
	streamNames           streamname.View
	streamEnds            streamend.View
	console               consoleSection
}

func (t *tables) view() tablesView {
	v := tablesView{access: t.access.View(), linksHeld: t.parameters.LinksHeld(), scale: t.scale,
		delayIDLimit: t.delayIDs.Limit, lastStamp: t.producers.LastStamp}
	v.parameters, v.shovels, v.upstreams = t.parameters.View()
	v.policies, v.keptPolicies, v.combinable = t.policies.View()
	v.clientTables = clientTables{t.records.view(), t.clients.View(), t.uploads.View(), t.dedup.View(), t.producers.View(),
		t.annotations.View(), t.failures.View(), t.mqttSessions.View(), t.retained.View(), t.delayIDs.View(), t.trash.Image(),
		t.streamNames.View(), t.streamEnds.View(), consoleSection{t.consoleKey, t.logouts.Rows()}}
	return v
}

type scaleSection scale.Factor

func (i *scaleSection) capture(v *saver) { *i = scaleSection(v.scale) }
func (i *scaleSection) renumber(offsets) {}

func (i *scaleSection) load(l *loader) error {
	l.scale = scale.Factor(*i)
	return nil
}
