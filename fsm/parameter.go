package fsm

import (
	"cmp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/command"
)

// A parameter is a named value that configures something outside the state machine, such as a
// shovel or the cluster's name. The state machine interprets only the local URIs of shovels and
// upstreams, and never puts a value into a Result, because it may contain passwords.
// The commands need feature level 3.

// Limits of parameters.
const (
	MaxParameters     = 4096 // in the whole cluster, but see reservedParameters
	MaxParameterBytes = 16 << 10
)

// parameterKey identifies a parameter. vhost is 0 for a global one.
type parameterKey struct {
	vhost           uint64
	component, name string
}

func (k parameterKey) digest(value string) uint64 {
	h := digest.String(digest.Mix(digest.SeedParameter, k.vhost), k.component)
	return digest.String(digest.String(h, k.name), value)
}

func compareParameterKeys(a, b parameterKey) int {
	return cmp.Or(cmp.Compare(a.vhost, b.vhost), cmp.Compare(a.component, b.component), cmp.Compare(a.name, b.name))
}

func (s *state) checkPutParameter(c *PutParameter) Result {
	switch {
	case c.Vhost != 0 && s.vhosts[c.Vhost] == nil:
		return command.NoVhost(c.Vhost)
	case c.Vhost == 0 && c.Component != "":
		return refuse(PreconditionFailed, "a global parameter has no component")
	case len(c.Value) > MaxParameterBytes:
		return refuse(PreconditionFailed, "a parameter's value must be at most %d bytes long, not %d",
			MaxParameterBytes, len(c.Value))
	}
	if r := command.CheckLabel("parameter's component", c.Component); r.Code != OK && c.Vhost != 0 {
		return r
	}
	return command.CheckLabel("parameter's name", c.Name)
}

func (s *state) applyPutParameter(c *PutParameter) Result {
	if r := s.checkPutParameter(c); r.Code != OK {
		return r
	}
	key := parameterKey{c.Vhost, strings.Clone(c.Component), strings.Clone(c.Name)}
	before, exists := s.parameters[key]
	if !exists {
		if r := s.checkParameterLimits(key); r.Code != OK {
			return r
		}
	}
	s.setParameter(key, strings.Clone(c.Value))
	if key.component == shovelComponent && s.featureLevel >= feature.ShovelTies {
		s.tieShovel(key, c.Value)
	} else if key.component == upstreamComponent && s.featureLevel >= LevelFederation {
		s.tieUpstream(key, c.Value)
	}
	if !exists || before != c.Value {
		s.recordParameter(EventParameterSet, key)
	}
	return Result{Created: !exists}
}

func (s *state) applyDeleteParameter(c *DeleteParameter) Result {
	key := parameterKey{c.Vhost, c.Component, c.Name}
	if value, ok := s.parameters[key]; !ok || key.isPosition() || c.IfValue != "" && c.IfValue != value {
		return refuse(NotFound, "no parameter '%.255s'", c.Name)
	}
	s.removeParameter(key)
	if c.Component == shovelComponent {
		s.removeParameter(parameterKey{vhost: c.Vhost, name: c.Name}) // its position
	}
	s.removeShovelRecord(key)
	s.recordParameter(EventParameterCleared, key)
	return Result{}
}

func (s *state) setParameter(key parameterKey, value string) {
	s.removeParameter(key)
	s.parameters[key] = value
	s.parameterCounts.add(key, 1)
	s.sum += key.digest(value)
	s.entry.parametersChanged = true
}

func (s *state) removeParameter(key parameterKey) {
	if value, ok := s.parameters[key]; ok {
		delete(s.parameters, key)
		s.parameterCounts.add(key, -1)
		s.sum -= key.digest(value)
		s.entry.parametersChanged = true
	}
}

// removeVhostParameters removes the parameters of a vhost. The order does not affect the result.
func (s *state) removeVhostParameters(v *vhost) {
	for key := range s.parameters {
		if key.vhost == v.number {
			s.removeShovelRecord(key)
			if s.removeParameter(key); !key.isPosition() {
				s.recordParameter(EventParameterCleared, key)
			}
		}
	}
}

// ParameterInfo describes a parameter. A global one has a zero Vhost and an empty Component.
type ParameterInfo struct {
	Vhost                  VhostInfo
	Component, Name, Value string
}

// Parameter returns the value of a parameter.
func (m *Machine) Parameter(vhost uint64, component, name string) (value string, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	value, ok = m.state.parameters[parameterKey{vhost, component, name}]
	return value, ok
}

// Parameters lists the global parameters, then those of each vhost in the order of creation. Within
// a vhost they are sorted by component and name.
func (m *Machine) Parameters() []ParameterInfo {
	m.mu.RLock()
	list := m.state.listParameters()
	m.mu.RUnlock()
	sortParameters(list)
	return list
}

// listParameters returns all parameters in no particular order.
func (s *state) listParameters() []ParameterInfo {
	list := slices.Grow([]ParameterInfo(nil), len(s.parameters))
	for key, value := range s.parameters {
		if key.isPosition() {
			continue
		}
		p := ParameterInfo{Component: key.component, Name: key.name, Value: value}
		if v := s.vhosts[key.vhost]; v != nil {
			p.Vhost = VhostInfo{Number: v.number, Name: v.name}
		}
		list = append(list, p)
	}
	return list
}

func sortParameters(list []ParameterInfo) {
	key := func(p *ParameterInfo) parameterKey {
		return parameterKey{vhost: p.Vhost.Number, component: p.Component, name: p.Name}
	}
	slices.SortFunc(list, func(a, b ParameterInfo) int { return compareParameterKeys(key(&a), key(&b)) })
}

// A shovel that reads a stream has a position, which the state machine does not interpret. It is
// stored as a parameter with the shovel's vhost and name and without a component, a key that
// PutParameter refuses. It is not listed, raises no events, and is removed with
// the shovel's parameter.

const (
	shovelComponent  = "shovel"
	maxPositionBytes = 256
)

func (k parameterKey) isPosition() bool { return k.vhost != 0 && k.component == "" }

func (s *state) applyPutShovelPosition(c *PutShovelPosition) Result {
	key := parameterKey{vhost: c.Vhost, name: strings.Clone(c.Name)}
	_, defined := s.parameters[parameterKey{c.Vhost, shovelComponent, c.Name}]
	before, exists := s.parameters[key]
	switch {
	case !defined || !exists && !c.Create:
		return refuse(NotFound, "shovel '%.255s' was deleted", c.Name)
	case len(c.Value) > maxPositionBytes:
		return refuse(PreconditionFailed, "a shovel's position must be at most %d bytes long, not %d",
			maxPositionBytes, len(c.Value))
	case exists:
		s.sum -= key.digest(before)
	case len(s.parameters) >= MaxParameters && s.featureLevel < feature.ParameterShares:
		return refuse(PreconditionFailed, "cannot store the position of shovel '%s': the cluster has reached "+
			"the limit of %d parameters; delete one first", c.Name, MaxParameters)
	}
	s.parameters[key] = strings.Clone(c.Value) // setParameter would wake the watchers of parameters
	s.sum += key.digest(c.Value)
	return Result{Created: !exists}
}

// ShovelPosition returns the value of a shovel's last PutShovelPosition.
func (m *Machine) ShovelPosition(vhost uint64, name string) (value string, ok bool) {
	return m.Parameter(vhost, "", name)
}
