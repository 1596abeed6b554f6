package fsm

import "github.com/warrenmq/warren/fsm/internal/base/feature"

// From feature.ParameterShares on, each vhost can always have reservedParameters, and so can the global
// ones. All further parameters share the rest of MaxParameters, and positions do not count. Whatever
// fitted before still fits, in any order of creation.
const reservedParameters = 64

// parameterCounts is derived from state.parameters.
type parameterCounts struct {
	byVhost map[uint64]parameterCount
	shared  int // parameters beyond those reserved for their vhost
}

type parameterCount struct{ all, shovels, upstreams int } // shovels includes upstreams

func (k parameterKey) countsAsShovel() bool {
	return k.component == shovelComponent || k.component == upstreamComponent
}

func (p *parameterCounts) add(key parameterKey, change int) {
	if key.isPosition() {
		return
	}
	if p.byVhost == nil {
		p.byVhost = map[uint64]parameterCount{}
	}
	n := p.byVhost[key.vhost]
	p.shared += max(n.all+change, reservedParameters) - max(n.all, reservedParameters)
	n.all += change
	if key.countsAsShovel() {
		n.shovels += change
	}
	if key.component == upstreamComponent {
		n.upstreams += change
	}
	p.byVhost[key.vhost] = n
	if n.all == 0 {
		delete(p.byVhost, key.vhost)
	}
}

// checkParameterLimits refuses a new parameter that exceeds a limit of its vhost or of the cluster.
func (s *state) checkParameterLimits(key parameterKey) Result {
	n, v := s.parameterCounts.byVhost[key.vhost], s.vhosts[key.vhost]
	if key.countsAsShovel() && !v.limits.allows(limitShovels, uint64(n.shovels)+1) {
		return refuse(PreconditionFailed, "cannot create %s '%s': vhost '%s' has reached its limit of %d "+
			"(max-shovels); delete one first", key.component, key.name, v.name, v.limits.value(limitShovels))
	}
	full := len(s.parameters) >= MaxParameters
	if s.featureLevel >= feature.ParameterShares {
		full = n.all >= reservedParameters && s.parameterCounts.shared >= MaxParameters-reservedParameters
	}
	if full {
		return refuse(PreconditionFailed, "cannot create parameter '%s': the cluster has reached the "+
			"limit of %d parameters; delete one first", key.name, MaxParameters)
	}
	return Result{}
}
