package fsm

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
	"github.com/warrenmq/warren/fsm/internal/tables/shoveltie"
)

// The values of PutShovel.SetterKind. It is "" for a shovel that predates feature level 9, or that a
// node or an embedding program has set.
const (
	SetByUser      = "user"
	SetByToken     = "token"
	SetByAnonymous = "anonymous"
)

func shovelKey(vhost uint64, name string) parameterKey {
	return parameterKey{vhost, shovelComponent, name}
}

func recordKey(r shoveltie.Record) parameterKey {
	if r.Upstream {
		return parameterKey{r.Vhost, upstreamComponent, r.Name}
	}
	return shovelKey(r.Vhost, r.Name)
}

func (s *state) applyPutShovel(c *PutShovel, component string) Result {
	if slices.ContainsFunc(c.Checked, func(number uint64) bool { return s.vhosts[number] == nil }) {
		return refuse(NotFound, "a vhost of %s '%.255s' was deleted while the %[1]s was being set", component, c.Name)
	}
	result := s.applyPutParameter(&PutParameter{Vhost: c.Vhost, Component: component, Name: c.Name, Value: c.Value})
	if result.Code != OK {
		return result
	}
	r := s.shovels[parameterKey{c.Vhost, component, c.Name}]
	r.SetterKind, r.Setter = strings.Clone(c.SetterKind), strings.Clone(c.Setter)
	if c.SetterKind == SetByUser {
		r.Ties = slices.Concat(r.Ties, []shoveltie.Tie{{Role: shoveltie.Setter, Name: r.Setter}})
		if u, ok := s.access.User(c.Setter); c.SetterNumber != 0 && (!ok || u.Number != c.SetterNumber) {
			r, _ = r.Break(shoveltie.Users, c.Setter, shoveltie.Intact)
		}
	}
	s.setShovelRecord(r)
	return result
}

// tieShovel gives a shovel that has just been set a new record, without a setter.
func (s *state) tieShovel(key parameterKey, value string) {
	if len(s.shovels[key].BrokenNames(shoveltie.Source)) > 0 {
		s.removeParameter(parameterKey{vhost: key.vhost, name: key.name}) // a position in a deleted vhost
	}
	s.setShovelRecord(shoveltie.Record{Vhost: key.vhost, Name: key.name, Ties: shoveltie.Parse(value)})
}

func (s *state) tieUpstream(key parameterKey, value string) {
	s.setShovelRecord(shoveltie.Record{Vhost: key.vhost, Name: key.name, Ties: shoveltie.ParseUpstream(value), Upstream: true})
}

// tieStoredShovels ties all shovels to the vhosts and users that exist. The order does not affect the
// result.
func (s *state) tieStoredShovels() {
	for key, value := range s.parameters {
		if key.component != shovelComponent {
			continue
		}
		ties := shoveltie.Parse(value)
		for i, t := range ties {
			switch _, stored := s.access.User(t.Name); {
			case t.Role == shoveltie.Login && !stored:
				ties[i].State = shoveltie.Unstored
			case t.Role != shoveltie.Login && s.vhostNames[t.Name] == nil:
				ties[i].State = shoveltie.Broken
			}
		}
		s.setShovelRecord(shoveltie.Record{Vhost: key.vhost, Name: key.name, Ties: ties})
	}
}

func (s *state) untieDeletedVhost(name string) { s.breakTies(shoveltie.Vhosts, name, shoveltie.Intact) }
func (s *state) untieDeletedUser(name string)  { s.breakTies(shoveltie.Users, name, shoveltie.Intact) }
func (s *state) untieNewUser(name string)      { s.breakTies(shoveltie.Users, name, shoveltie.Unstored) }

// breakTies applies Record.Break to all shovels. The order does not affect the result.
func (s *state) breakTies(roles shoveltie.Role, name string, from shoveltie.State) {
	for _, r := range s.shovels {
		if r, changed := r.Break(roles, name, from); changed {
			s.setShovelRecord(r)
		}
	}
}

func (s *state) setShovelRecord(r shoveltie.Record) {
	key := recordKey(r)
	if before, ok := s.shovels[key]; ok {
		s.sum -= before.Digest()
	}
	s.shovels[key] = r
	s.sum += r.Digest()
	s.entry.parametersChanged = true
}

func (s *state) removeShovelRecord(key parameterKey) {
	if r, ok := s.shovels[key]; ok {
		s.sum -= r.Digest()
		delete(s.shovels, key)
	}
}

// shovelRecords holds the records by the key of their parameter.
type shovelRecords map[parameterKey]shoveltie.Record

// shovelImages is the part of an image that holds the records, sorted by vhost and name.
type shovelImages []shoveltie.Record

func (all shovelRecords) images() (shovels, upstreams shovelImages) {
	for _, key := range slices.SortedFunc(maps.Keys(all), compareParameterKeys) {
		if r := all[key]; r.Upstream {
			upstreams = append(upstreams, r)
		} else {
			shovels = append(shovels, r)
		}
	}
	return shovels, upstreams
}

// restoreShovels adds the records to a state that has its parameters.
func (s *state) restoreShovels(shovels, upstreams shovelImages) error {
	for n, r := range slices.Concat(shovels, upstreams) {
		r.Upstream = n >= len(shovels)
		if _, ok := s.parameters[recordKey(r)]; !ok || r.Vhost == 0 {
			return imagecheck.Missing("shovel", uint64(n), "parameter in vhost", r.Vhost)
		}
		s.setShovelRecord(r)
	}
	return nil
}

// ShovelInfo describes a shovel or an upstream. Below feature level 9, only ParameterInfo is set.
type ShovelInfo struct {
	ParameterInfo
	SetterKind, Setter string // see PutShovel
	SetterDeleted      bool
	// DeletedVhosts and DeletedUsers name what the local ends were tied to and must no longer use.
	DeletedVhosts, DeletedUsers []string
}

func (s *state) describeShovel(key parameterKey) (info ShovelInfo, ok bool) {
	value, ok := s.parameters[key]
	r, v := s.shovels[key], s.vhosts[key.vhost]
	if !ok || v == nil {
		return info, false
	}
	return ShovelInfo{ParameterInfo: ParameterInfo{VhostInfo{Number: v.number, Name: v.name}, key.component, key.name, value},
		SetterKind: r.SetterKind, Setter: r.Setter, SetterDeleted: len(r.BrokenNames(shoveltie.Setter)) > 0,
		DeletedVhosts: r.BrokenNames(shoveltie.Vhosts), DeletedUsers: r.BrokenNames(shoveltie.Login)}, true
}

// Shovel looks up a shovel.
func (m *Machine) Shovel(vhost uint64, name string) (ShovelInfo, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.describeShovel(shovelKey(vhost, name))
}

// Shovels lists the shovels that a user has set or that run as the user without a password, or all
// shovels for "". They are in the order of Parameters.
func (m *Machine) Shovels(user string) []ShovelInfo { return m.listTied(shovelComponent, user) }

func (m *Machine) listTied(component, user string) (list []ShovelInfo) {
	m.mu.RLock()
	if user == "" && component == shovelComponent {
		list = slices.Grow(list, len(m.state.shovels))
	}
	for key := range m.state.parameters {
		if key.component != component || user != "" && !m.state.shovels[key].Has(shoveltie.Users, user) {
			continue
		}
		if info, ok := m.state.describeShovel(key); ok {
			list = append(list, info)
		}
	}
	m.mu.RUnlock()
	slices.SortFunc(list, func(a, b ShovelInfo) int {
		return cmp.Or(cmp.Compare(a.Vhost.Number, b.Vhost.Number), cmp.Compare(a.Name, b.Name))
	})
	return list
}
