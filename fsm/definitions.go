package fsm

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/ordered"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/tables/access"
	"github.com/warrenmq/warren/fsm/internal/tables/mqttsession"
	"github.com/warrenmq/warren/fsm/internal/tables/trash"
)

// Definitions holds the users, vhosts, parameters, policies and topology at one index. It shares
// its contents with the state, so callers must not modify them. Safe for concurrent use.
type Definitions struct {
	ClusterID  string
	Vhosts     []VhostDefinitions // sorted by name
	Parameters []ParameterInfo    // in the order of Machine.Parameters

	// These are sorted like the results of the Machine's methods, and empty for a single vhost.
	Users            []UserInfo
	Permissions      []PermissionInfo
	TopicPermissions []TopicPermissionInfo

	adoptions  map[string]Adoption
	userLimits map[string]resourceLimits
}

// VhostDefinitions is the part of Definitions that belongs to a vhost.
type VhostDefinitions struct {
	VhostInfo
	Settings                   VhostSettings
	TrashTime                  uint64 // in ms
	Limits                     Limits
	Policies, OperatorPolicies []PolicyInfo // in order of precedence

	queues    iter.Seq[QueueInfo]
	exchanges iter.Seq[ExchangeInfo]
	bindings  iter.Seq[BindingInfo]
}

// Definitions returns the definitions of the named vhost, or of the whole cluster for "". Unlike
// Draft, it copies no queue, exchange or binding, and reads no user or permission under the lock.
func (m *Machine) Definitions(name string) *Definitions {
	m.mu.Lock() // taking a view modifies the lists
	s := stateOf(m)
	d := &Definitions{ClusterID: s.cluster, Parameters: s.listParameters()}
	var users access.View
	if name == "" {
		users, d.userLimits = s.access.View(), maps.Clone(s.userLimits)
		d.Vhosts = make([]VhostDefinitions, 0, len(s.vhosts))
		for _, v := range s.vhosts {
			d.Vhosts = append(d.Vhosts, s.definitionsOf(v))
		}
	} else if v := s.vhostNames[name]; v != nil {
		d.Vhosts = []VhostDefinitions{s.definitionsOf(v)}
	}
	m.mu.Unlock()

	slices.SortFunc(d.Vhosts, func(a, b VhostDefinitions) int { return cmp.Compare(a.Name, b.Name) })
	sortParameters(d.Parameters)
	d.adoptions, d.Users = users.Adoptions, users.Users()
	d.Permissions, d.TopicPermissions = users.Permissions(nil), users.TopicPermissions(nil)
	return d
}

func (s *state) definitionsOf(v *vhost) VhostDefinitions {
	ofMQTT := s.mqttSessions.QueueNames(v.number)
	includes := func(q *queue) bool {
		return !q.exclusive && !q.forQoS0 && !ofMQTT()[q.name] && !mqttsession.IsSharedQueue(q.name)
	}
	d := VhostDefinitions{VhostInfo: VhostInfo{v.number, v.name}, Settings: v.settings, Limits: v.limits.toLimits(),
		Policies: v.policies.Infos(false), OperatorPolicies: v.policies.Infos(true), TrashTime: uint64(s.trash.Time(v.number))}
	d.queues = describeEach(v.catalog.queues.View(), func(q *queue) (QueueInfo, bool) {
		return q.declaration(), includes(q)
	})
	d.exchanges = describeEach(v.declaredExchanges(), func(e *exchange) (ExchangeInfo, bool) {
		return e.declaration(), true
	})
	d.bindings = describeEach(v.catalog.bindings.View(), func(b *binding) (BindingInfo, bool) {
		return b.info(), b.queue == nil || includes(b.queue)
	})
	return d
}

// Adoption is like Machine.Adoption.
func (d *Definitions) Adoption(name string) (Adoption, bool) {
	a, ok := d.adoptions[name]
	return a, ok
}

// UserLimits is like Machine.UserLimits.
func (d *Definitions) UserLimits(user string) Limits {
	limits := d.userLimits[user]
	return limits.toLimits()
}

// Queues yields the queues by name, without those of connections and MQTT sessions. Only their
// declarations are set.
func (d *VhostDefinitions) Queues() iter.Seq[QueueInfo] { return orEmpty(d.queues) }

// Exchanges yields the exchanges by name, without built-in ones. Only their declarations are set.
func (d *VhostDefinitions) Exchanges() iter.Seq[ExchangeInfo] { return orEmpty(d.exchanges) }

// Bindings yields the bindings in the order of Machine.ListBindings, without those to omitted
// queues.
func (d *VhostDefinitions) Bindings() iter.Seq[BindingInfo] { return orEmpty(d.bindings) }

func orEmpty[Row any](rows iter.Seq[Row]) iter.Seq[Row] {
	if rows == nil {
		return func(func(Row) bool) {}
	}
	return rows
}

func describeEach[Object, Row any](v ordered.View[Object], describe func(*Object) (row Row, wanted bool)) iter.Seq[Row] {
	return func(yield func(Row) bool) {
		for o := range v.Range(0, v.Len()) {
			if row, wanted := describe(o); wanted && !yield(row) {
				return
			}
		}
	}
}

// Draft is a private copy of a machine's users, vhosts, parameters, policies and topology at one
// index. It has no messages. Changing it affects nothing else, so it can tell what a series of
// commands would do. Its Machine is only for lookups.
type Draft struct {
	*Machine
	Effects    PolicyEffects // of the commands so far on the original's queues, without warnings
	lastNumber uint64        // of the original's objects
}

// Draft returns a copy of the current state. It blocks Apply no longer than a snapshot does.
func (m *Machine) Draft() (Draft, error) {
	m.mu.Lock() // taking a view modifies the lists
	v := stateOf(m).view()
	m.mu.Unlock()
	v.restore, v.clientTables = restoreSection{}, clientTables{trash: trash.Image{Times: v.trash.Times}}
	v.queues = slices.DeleteFunc(v.queues, func(q queueView) bool { return q.draining })
	empty := make(map[uint64]*msgstore.Queue, len(v.queues))
	for n := range v.queues {
		q := &v.queues[n]
		q.arrivals, empty[q.fixed.number] = msgstore.Arrivals{}, new(msgstore.Queue)
	}
	s, err := v.capture().state(empty) // shares only immutable data, such as arguments
	if err != nil {
		return Draft{}, err
	}
	copied := &Machine{opaqueState: s}
	copied.featureLevel.Store(uint32(s.featureLevel))
	effects := PolicyEffects{rules: map[uint64]*arguments.Rules{}, interim: map[uint64][]*arguments.Rules{},
		trashTimes: map[uint64]int64{}}
	return Draft{copied, effects, s.lastNumber}, nil
}

// Try applies a command to the draft as Apply would, and reports whether that changed anything.
// Restarting the x-expires period of a queue that is declared again does not count as a change.
func (d Draft) Try(c Command) (r Result, changed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := stateOf(d.Machine)
	s.entry, s.events.entry = applyContext{bodies: &d.bodies}, Events{}
	s.entry.rulesChanged = func(q *queue) {
		if q.number > d.lastNumber {
			return
		}
		if previous := d.Effects.rules[q.number]; previous != nil && s.featureLevel < feature.PolicyBatches {
			d.Effects.interim[q.number] = append(d.Effects.interim[q.number], previous)
		}
		d.Effects.rules[q.number] = new(q.rules)
	}
	before := s.objectSum()
	encoded := command.NewDecoder(command.Append(nil, c))
	r, err := s.applyNext(&encoded, &d.hashes)
	if err != nil {
		return refuse(PreconditionFailed, "a value is out of range"), false
	}
	s.flushDirty()
	if put, ok := c.(PutTrashTime); ok && r.Code == OK {
		d.Effects.trashTimes[put.Vhost] = int64(put.Time)
	}
	d.featureLevel.Store(uint32(s.featureLevel))
	return r, r.Created || s.objectSum() != before && OpcodeOf(c) != OpPutQueue
}
