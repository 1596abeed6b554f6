package fsm

import (
	"fmt"

	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// Reasons why a policy key has no effect.
const (
	noSegments    = "Warren applies a stream's retention to each message, not to segments"
	noBloomFilter = "Warren filters a stream's messages exactly"
	noSharding    = "Warren does not shard queues; use an x-consistent-hash exchange"
	noPlacement   = "Warren replicates every queue to all nodes"
	noStorage     = "Warren decides by itself how messages are stored"
	noDisconnect  = "Warren requeues a consumer's messages when its connection ends"
)

// PolicyWarnings returns one sentence for each key of a policy's definition that is accepted but has
// no effect. The definition is a field table without its length prefix.
func PolicyWarnings(definition []byte) (warnings []string) {
	fields, _ := table.Parse(definition, nil)
	for i := range fields {
		if k := findPolicyKey(fields[i].Name); k != nil && k.ignored != "" {
			warnings = append(warnings, fmt.Sprintf("%s has no effect: %s", k.name, k.ignored))
		} else if fields[i].Name == "max-age" && !isInterval(&fields[i]) { // accepted below LevelStreams
			warnings = append(warnings, "max-age has no effect: it is not a number followed by Y, M, D, h, m or s")
		}
	}
	if _, _, problem := FederationKey(definition); problem != "" {
		warnings = append(warnings, problem)
	}
	return warnings
}

// PolicyWarnings adds to the function of that name a federation key whose upstream or set does not exist
// in a vhost. It does not evaluate sets and patterns.
func (m *Machine) PolicyWarnings(vhost string, definition []byte) []string {
	warnings := PolicyWarnings(definition)
	key, value, _ := FederationKey(definition)
	m.mu.RLock()
	defer m.mu.RUnlock()
	v := m.state.vhostNames[vhost]
	if key == "" || v == nil {
		return warnings
	}
	_, exists := m.state.parameters[parameterKey{v.number, key, value}]
	unnamed := key == upstreamComponent+"-pattern" || key != upstreamComponent && value == "all"
	if !exists && !unnamed || m.state.parameterCounts.byVhost[v.number].upstreams == 0 {
		warnings = append(warnings, fmt.Sprintf("%s has no effect: %.60q selects no upstream, so nothing is federated", key, value))
	}
	return warnings
}
