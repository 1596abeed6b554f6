package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/rules/hops"
	"github.com/warrenmq/warren/fsm/internal/tables/parameters"
	"github.com/warrenmq/warren/fsm/internal/tables/policy"
)

// noteFederated advances a version and reports changed parameters, if the policy federates its objects.
func (s *state) noteFederated(g *policy.Effective, version *uint64) {
	if g != nil && g.Federates {
		*version++
		s.entry.parametersChanged = true
	}
}

// replacePolicy gives one of the vhost's objects other policies.
func (s *state) replacePolicy(v *vhost, current **policy.Effective, next *policy.Effective) {
	s.noteFederated(*current, &v.catalog.federation)
	s.noteFederated(next, &v.catalog.federation)
	*current = next
}

// FederationVersion returns a number that changes when a queue or an exchange of a vhost gains, changes
// or loses a policy with a federation key, also by being created or deleted. Nodes count differently.
func (m *Machine) FederationVersion(number uint64) uint64 {
	return readVhost(m, number, func(v *vhost) uint64 { return v.catalog.federation })
}

// BindingsVersion is like FederationVersion for the bindings from an exchange that has such a policy.
func (m *Machine) BindingsVersion(number uint64, exchange string) uint64 {
	return readVhost(m, number, func(v *vhost) uint64 {
		if e := v.exchanges[exchange]; e != nil {
			return e.bindingsVersion
		}
		return 0
	})
}

// Upstream looks up a federation upstream, which has a setter and ties like a shovel.
func (m *Machine) Upstream(vhost uint64, name string) (ShovelInfo, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.describeShovel(parameters.Key{Vhost: vhost, Component: parameters.Upstream, Name: name})
}

// Upstreams is like Shovels for federation upstreams.
func (m *Machine) Upstreams(user string) []ShovelInfo { return m.listTied(parameters.Upstream, user) }

// MayFederate reports whether an x-federation-upstream exchange with these arguments routes a message.
func MayFederate(properties []byte, maxHops int64, cluster, vhost string) bool {
	return hops.Limit{MaxHops: maxHops, Cluster: cluster, Vhost: vhost}.Allows(properties)
}
