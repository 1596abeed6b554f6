package fsm

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/rules/footprint"
	"github.com/warrenmq/warren/fsm/internal/tables/policy"
	"github.com/warrenmq/warren/fsm/store"
)

// limitKind identifies a limit. The state hash depends on the order, so new ones go last.
type limitKind uint8

const (
	limitConnections limitKind = iota
	limitQueues
	limitChannels
	limitBytes
	limitRate
	limitStoredBytes
	limitExchanges
	limitBindings
	limitConsumers
	limitTopologyBytes
	limitShovels
	limitTransactionCopies
	limitMessages
	limitKinds
)

// limitTable describes the limits. Every one applies to vhosts.
var limitTable = [limitKinds]struct {
	name  string
	level uint16 // feature level from which a vhost has it
	user  bool   // a user has it too
}{
	limitConnections:       {"max-connections", 0, true},
	limitQueues:            {"max-queues", 0, false},
	limitChannels:          {"max-channels", feature.VhostLimits, true},
	limitBytes:             {"max-bytes", 0, false},
	limitRate:              {"max-publish-rate", 0, true},
	limitStoredBytes:       {"max-stored-bytes", feature.VhostLimits, false},
	limitExchanges:         {"max-exchanges", feature.VhostLimits, false},
	limitBindings:          {"max-bindings", feature.VhostLimits, false},
	limitConsumers:         {"max-consumers", feature.VhostLimits, false},
	limitTopologyBytes:     {"max-topology-bytes", feature.VhostLimits, false},
	limitShovels:           {"max-shovels", feature.VhostLimits, false},
	limitTransactionCopies: {"max-transaction-copies", feature.VhostLimits, false},
	limitMessages:          {"max-messages", feature.VhostLimits, false},
}

// findLimit looks up a limit of a user or of a vhost by name.
func findLimit(name string, user bool) (limitKind, bool) {
	for k := range limitKinds {
		if l := &limitTable[k]; l.name == name && (l.user || !user) {
			return k, true
		}
	}
	return 0, false
}

// VhostLimitNames returns the names of the limits that a vhost has at a feature level, in the order
// of Limits.All.
func VhostLimitNames(level uint16) (names []string) {
	for _, l := range limitTable {
		if l.level <= level {
			names = append(names, l.name)
		}
	}
	return names
}

// resourceLimits holds the limits of a vhost or a user. Each element is the limit plus one, so that
// 0 means unlimited.
type resourceLimits [limitKinds]uint64

// value returns a limit, or -1 if it is not set.
func (r *resourceLimits) value(k limitKind) int64 { return int64(r[k]) - 1 }

// allows reports whether a total is within a limit.
func (r *resourceLimits) allows(k limitKind, total uint64) bool { return r[k] == 0 || total < r[k] }

func (r *resourceLimits) mix(h uint64) uint64 {
	if *r == (resourceLimits{}) {
		return h
	}
	h = digest.Mix(digest.Mix(digest.Mix(h, r[limitConnections]), r[limitQueues]), r[limitChannels])
	if r[limitBytes] != 0 || r[limitRate] != 0 {
		h = digest.Mix(digest.Mix(h, r[limitBytes]), r[limitRate])
	}
	for k := limitRate + 1; k < limitKinds; k++ {
		if r[k] != 0 {
			h = digest.Mix(digest.String(h, limitTable[k].name), r[k])
		}
	}
	return h
}

// maxLimitedUsers is the base value of the limit on users that have limits.
const maxLimitedUsers = 65_536

func (s *state) applyPutLimit(c *PutLimit) Result {
	if r := command.CheckNames(nil, c.User); r.Code != OK {
		return r
	}
	limits, v := s.userLimits[c.User], s.vhosts[c.Vhost]
	if c.Vhost != 0 {
		if v == nil {
			return command.NoVhost(c.Vhost)
		}
		limits = v.limits
	}
	kind, known := findLimit(c.Name, c.Vhost == 0)
	switch {
	case !known && v == nil:
		return refuse(PreconditionFailed, "unknown limit '%s': a user has max-connections, max-channels and max-publish-rate", c.Name)
	case !known:
		return refuse(PreconditionFailed, "unknown limit '%s': a virtual host has %s", c.Name,
			strings.Join(VhostLimitNames(s.featureLevel), ", "))
	case v != nil && limitTable[kind].level > s.featureLevel:
		return refuse(PreconditionFailed, "%s of a virtual host needs feature level %d, but the cluster is at level %d: "+
			"upgrade every node and unset --max-feature-level", c.Name, limitTable[kind].level, s.featureLevel)
	case kind == limitRate && c.Value == 0:
		return refuse(PreconditionFailed, "max-publish-rate must be at least 1 message per second; delete the limit to allow any rate")
	case c.Vhost == 0 && c.User == "":
		return refuse(PreconditionFailed, "a user limit needs a user name")
	case c.Vhost == 0 && c.Value >= 0 && s.userLimits[c.User] == (resourceLimits{}) &&
		uint64(len(s.userLimits)) >= s.scale.Apply(maxLimitedUsers):
		return refuse(PreconditionFailed, "cannot set limits for more than %d users", s.scale.Apply(maxLimitedUsers))
	}
	s.entry.resourcesChanged = true
	if limits[kind] = 0; c.Value >= 0 {
		limits[kind] = uint64(c.Value) + 1
	}
	if v != nil {
		s.events.recordVhostLimits(v, limits)
		s.setVhostLimits(v, limits)
		s.enforceProducerLimit(v)
		return Result{}
	}
	s.setUserLimits(c.User, limits)
	return Result{}
}

func (s *state) setVhostLimits(v *vhost, limits resourceLimits) {
	s.sum -= v.hash
	v.limits = limits
	v.hash = v.digest()
	s.sum += v.hash
}

func (s *state) setUserLimits(user string, limits resourceLimits) {
	if before, ok := s.userLimits[user]; ok {
		s.sum -= userDigest(user, before)
		delete(s.userLimits, user)
	}
	if limits != (resourceLimits{}) {
		s.userLimits[user] = limits
		s.sum += userDigest(user, limits)
	}
}

func userDigest(user string, limits resourceLimits) uint64 {
	return limits.mix(digest.String(digest.SeedUser, user))
}

// Limits holds the limits of a vhost or a user. A value of -1 means unlimited.
type Limits struct {
	Connections, Queues, Channels, Bytes int64
	PublishRate                          int64 // messages per second

	others resourceLimits // the limits without a field, which a literal leaves unset
}

func (r *resourceLimits) toLimits() Limits {
	l := Limits{r.value(limitConnections), r.value(limitQueues), r.value(limitChannels), r.value(limitBytes),
		r.value(limitRate), *r}
	clear(l.others[:limitRate+1])
	return l
}

// Consumers returns max-consumers.
func (l Limits) Consumers() int64 { return l.others.value(limitConsumers) }

// TopologyBytes returns max-topology-bytes.
func (l Limits) TopologyBytes() int64 { return l.others.value(limitTopologyBytes) }

// Shovels returns max-shovels.
func (l Limits) Shovels() int64 { return l.others.value(limitShovels) }

// TransactionCopies returns max-transaction-copies.
func (l Limits) TransactionCopies() int64 { return l.others.value(limitTransactionCopies) }

// All yields the name and value of each limit that is set, in a fixed order.
func (l Limits) All(yield func(name string, value int64) bool) {
	r := l.others
	for k, n := range [...]int64{limitConnections: l.Connections, limitQueues: l.Queues, limitChannels: l.Channels,
		limitBytes: l.Bytes, limitRate: l.PublishRate} {
		r[k] = uint64(n + 1)
	}
	for k := range limitKinds {
		if r[k] > 0 && !yield(limitTable[k].name, r.value(k)) {
			return
		}
	}
}

// VhostLimits returns the limits of a virtual host.
func (m *Machine) VhostLimits(vhost uint64) Limits {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if v := stateOf(m).vhosts[vhost]; v != nil {
		return v.limits.toLimits()
	}
	return (&resourceLimits{}).toLimits()
}

// UserLimits returns the limits of a user.
func (m *Machine) UserLimits(user string) Limits {
	m.mu.RLock()
	defer m.mu.RUnlock()
	limits := stateOf(m).userLimits[user]
	return limits.toLimits()
}

// PublishRates returns the max-publish-rate of each vhost (by number) and each user that has one.
func (m *Machine) PublishRates() (vhosts map[uint64]int64, users map[string]int64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	vhosts, users = make(map[uint64]int64), make(map[string]int64)
	for number, v := range stateOf(m).vhosts {
		if v.limits[limitRate] > 0 {
			vhosts[number] = v.limits.value(limitRate)
		}
	}
	for user, limits := range stateOf(m).userLimits {
		if limits[limitRate] > 0 {
			users[user] = limits.value(limitRate)
		}
	}
	return vhosts, users
}

// LimitedUsers returns the sorted names of the users that have limits.
func (m *Machine) LimitedUsers() []string {
	m.mu.RLock()
	users := slices.Collect(maps.Keys(stateOf(m).userLimits))
	m.mu.RUnlock()
	slices.Sort(users)
	return users
}

// checkQueueLimits refuses a new queue that would exceed a limit of the vhost.
func (v *vhost) checkQueueLimits(name string, arguments []byte) Result {
	if !v.limits.allows(limitQueues, uint64(len(v.queues)-v.usage.qos0Queues)+1) {
		return refuse(PreconditionFailed, "cannot declare queue '%s': queue limit in vhost '%s' (%d) is reached", name,
			v.name, v.limits.value(limitQueues))
	}
	return v.checkTopologyBytes("declare queue", name, footprint.Queue(name, arguments).Bytes())
}

func (v *vhost) checkExchangeLimits(name string, arguments []byte) Result {
	if !v.limits.allows(limitExchanges, uint64(v.usage.exchanges)+1) {
		return v.exceeds(limitExchanges, "declare exchange", name)
	}
	return v.checkTopologyBytes("declare exchange", name, footprint.Exchange(name, arguments).Bytes())
}

func (v *vhost) checkBindingLimits(b *binding) Result {
	if !v.limits.allows(limitBindings, uint64(len(v.bindings))+1) {
		return v.exceeds(limitBindings, "bind to exchange", b.source.name)
	}
	return v.checkTopologyBytes("bind to exchange", b.source.name, b.size().Bytes())
}

// checkPolicyLimits never refuses operator policies, nor policies that are no larger than those that
// they replace.
func (v *vhost) checkPolicyLimits(changes ...policy.Replacement) Result {
	var added, removed uint64
	var name string
	for _, c := range changes {
		if c.After.IsOperator() {
			continue
		}
		added, name = added+c.After.Size().Bytes(), c.After.Info().Name
		if c.Before != nil {
			removed += c.Before.Size().Bytes()
		}
	}
	if added <= removed {
		return Result{}
	}
	return v.checkTopologyBytes("set policy", name, added-removed)
}

// checkCursorLimits refuses a cursor that does not exist yet and would exceed a limit.
func (q *queue) checkCursorLimits(name string) Result {
	if _, exists := q.stream.cursors[name]; exists {
		return Result{}
	}
	if len(q.stream.cursors) >= MaxCursors {
		return refuse(PreconditionFailed, "cannot create cursor '%s': stream '%s' in vhost '%s' has reached the "+
			"limit of %d cursors", name, q.name, q.vhost.name, MaxCursors)
	}
	return q.vhost.checkTopologyBytes("create cursor", name, footprint.Cursor(name).Bytes())
}

func (v *vhost) checkTopologyBytes(action, name string, more uint64) Result {
	if !v.limits.allows(limitTopologyBytes, v.usage.topology.Bytes+more) {
		return v.exceeds(limitTopologyBytes, action, name)
	}
	return Result{}
}

func (v *vhost) exceeds(k limitKind, action, name string) Result {
	return refuse(PreconditionFailed, "cannot %s '%s': vhost '%s' would exceed its %s (%d); delete unused objects "+
		"or raise the limit", action, name, v.name, limitTable[k].name, v.limits.value(k))
}

// limitImages holds the vhost limits for which vhostImage has no field, ascending by vhost.
type limitImages []limitImage

type limitImage struct {
	Vhost uint64
	Name  string
	Value int64
}

func (i *limitImages) capture(v *saver) {
	for _, x := range v.vhosts {
		for k := range limitKinds {
			if l := &limitTable[k]; l.level > 0 && x.limits[k] != 0 {
				*i = append(*i, limitImage{Vhost: x.number, Name: l.name, Value: x.limits.value(k)})
			}
		}
	}
}

func (i *limitImages) renumber(by offsets) {
	for n := range *i {
		(*i)[n].Vhost += by.object
	}
}

func (i *limitImages) load(l *loader) error {
	for _, x := range *i {
		v := l.vhosts[x.Vhost]
		kind, known := findLimit(x.Name, false)
		if v == nil || !known || limitTable[kind].level == 0 || x.Value < 0 {
			return fmt.Errorf("%w: limit %.60q of vhost %d is invalid", store.ErrManifest, x.Name, x.Vhost)
		}
		limits := v.limits
		limits[kind] = uint64(x.Value) + 1
		l.setVhostLimits(v, limits)
	}
	return nil
}
