package fsm

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/tables/parameters"
)

// Limits of parameters.
const (
	MaxParameters     = parameters.Max // in the whole cluster, besides a few that each vhost can always have
	MaxParameterBytes = parameters.MaxBytes
)

// ParameterInfo describes a parameter. A global one has a zero Vhost and an empty Component.
type ParameterInfo struct {
	Vhost                  VhostInfo
	Component, Name, Value string
}

// Parameter returns the value of a parameter.
func (m *Machine) Parameter(vhost uint64, component, name string) (value string, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).parameters.Get(vhost, component, name)
}

// Parameters lists the global parameters, then those of each vhost in the order of creation. Within
// a vhost they are sorted by component and name.
func (m *Machine) Parameters() []ParameterInfo {
	m.mu.RLock()
	list := stateOf(m).listParameters()
	m.mu.RUnlock()
	sortParameters(list)
	return list
}

// listParameters returns all parameters in no particular order.
func (s *state) listParameters() []ParameterInfo {
	list := slices.Grow([]ParameterInfo(nil), s.parameters.Len())
	for key, value := range s.parameters.All {
		p := ParameterInfo{Component: key.Component, Name: key.Name, Value: value}
		if v := s.vhosts[key.Vhost]; v != nil {
			p.Vhost = VhostInfo{Number: v.number, Name: v.name}
		}
		list = append(list, p)
	}
	return list
}

func sortParameters(list []ParameterInfo) {
	slices.SortFunc(list, func(a, b ParameterInfo) int {
		return cmp.Or(cmp.Compare(a.Vhost.Number, b.Vhost.Number), cmp.Compare(a.Component, b.Component), cmp.Compare(a.Name, b.Name))
	})
}

// ShovelPosition returns the value of a shovel's last PutShovelPosition.
func (m *Machine) ShovelPosition(vhost uint64, name string) (value string, ok bool) {
	return m.Parameter(vhost, "", name)
}

// The values of PutShovel.SetterKind. It is "" for a shovel that predates feature level 9, or that a
// node or an embedding program has set.
const (
	SetByUser      = parameters.SetByUser
	SetByToken     = "token"
	SetByAnonymous = "anonymous"
)

// ShovelInfo describes a shovel or an upstream. Below feature level 9, only ParameterInfo is set.
type ShovelInfo struct {
	ParameterInfo
	SetterKind, Setter string // see PutShovel
	SetterDeleted      bool
	// DeletedVhosts and DeletedUsers name what the local ends were tied to and must no longer use.
	DeletedVhosts, DeletedUsers []string
}

func (s *state) describeShovel(key parameters.Key) (info ShovelInfo, ok bool) {
	value, ok := s.parameters.Get(key.Vhost, key.Component, key.Name)
	r, v := s.parameters.Record(key), s.vhosts[key.Vhost]
	if !ok || v == nil {
		return info, false
	}
	return ShovelInfo{ParameterInfo: ParameterInfo{VhostInfo{Number: v.number, Name: v.name}, key.Component, key.Name, value},
		SetterKind: r.SetterKind, Setter: r.Setter, SetterDeleted: len(r.BrokenNames(parameters.Setter)) > 0,
		DeletedVhosts: r.BrokenNames(parameters.Vhosts), DeletedUsers: r.BrokenNames(parameters.Login)}, true
}

// Shovel looks up a shovel.
func (m *Machine) Shovel(vhost uint64, name string) (ShovelInfo, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).describeShovel(parameters.Key{Vhost: vhost, Component: parameters.Shovel, Name: name})
}

// Shovels lists the shovels that a user has set or that run as the user without a password, or all
// shovels for "". They are in the order of Parameters.
func (m *Machine) Shovels(user string) []ShovelInfo { return m.listTied(parameters.Shovel, user) }

func (m *Machine) listTied(component, user string) (list []ShovelInfo) {
	m.mu.RLock()
	if user == "" && component == parameters.Shovel {
		list = slices.Grow(list, stateOf(m).parameters.Len())
	}
	for key := range stateOf(m).parameters.All {
		if key.Component != component || user != "" && !stateOf(m).parameters.Record(key).Has(parameters.Users, user) {
			continue
		}
		if info, ok := stateOf(m).describeShovel(key); ok {
			list = append(list, info)
		}
	}
	m.mu.RUnlock()
	slices.SortFunc(list, func(a, b ShovelInfo) int {
		return cmp.Or(cmp.Compare(a.Vhost.Number, b.Vhost.Number), cmp.Compare(a.Name, b.Name))
	})
	return list
}

func (s *state) tieStoredShovels() {
	s.parameters.TieStoredShovels(func(vhost string) bool { return s.vhostNames[vhost] != nil })
}

// Upstream looks up a federation upstream, which has a setter and ties like a shovel.
func (m *Machine) Upstream(vhost uint64, name string) (ShovelInfo, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).describeShovel(parameters.Key{Vhost: vhost, Component: parameters.Upstream, Name: name})
}

// Upstreams is like Shovels for federation upstreams.
func (m *Machine) Upstreams(user string) []ShovelInfo { return m.listTied(parameters.Upstream, user) }

// LinksHeld reports whether shovels and federation links must not run: see FinishRestore.
func (m *Machine) LinksHeld() bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).parameters.LinksHeld()
}

type federationSection struct{ Upstreams parameters.Records }

func (i *federationSection) capture(v *saver)    { i.Upstreams = v.upstreams }
func (i *federationSection) renumber(by offsets) { i.Upstreams.Renumber(by.object) }

type linkHoldSection struct{ LinksHeld bool }

func (i *linkHoldSection) capture(v *saver) { i.LinksHeld = v.linksHeld }
func (i *linkHoldSection) renumber(offsets) {}

func (i *image) loadParameters(l *loader) error {
	l.parameters.HoldLinks(i.linkHold.LinksHeld)
	return l.parameters.Load(i.v5.Parameters, i.v11.Shovels, i.federation.Upstreams)
}
