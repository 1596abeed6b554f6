package federation

import (
	"fmt"

	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
)

// One goroutine plans for all vhosts, so each gets a limited number of steps; see fsm.Pattern.Steps.
const (
	maxSteps     = 8 << 20
	parseSteps   = 4  // for each byte of a parameter
	compileSteps = 64 // for each byte and instruction of a pattern
)

// selector is a policy's federation key and its value.
type selector struct{ key, value string }

// upstream is an upstream with the settings that a selector gives it.
type upstream struct {
	parameter fsm.ParameterInfo
	spec.Upstream
}

// resolver finds the upstreams of selectors in one vhost.
type resolver struct {
	names     []string // of the upstreams
	upstreams map[string]fsm.ParameterInfo
	sets      map[string]string
	steps     int
}

func newResolver(parameters []fsm.ParameterInfo) *resolver {
	r := &resolver{upstreams: map[string]fsm.ParameterInfo{}, sets: map[string]string{}}
	for _, p := range parameters {
		if p.Component == spec.SetComponent {
			r.sets[p.Name] = p.Value
		} else {
			r.names, r.upstreams[p.Name] = append(r.names, p.Name), p
		}
	}
	return r
}

// spend counts steps, and reports whether they are within the limit.
func (r *resolver) spend(steps int) bool {
	r.steps += steps
	return r.steps <= maxSteps
}

// resolve returns the selected upstreams that exist. The result is incomplete once spend fails.
func (r *resolver) resolve(s selector) (list []upstream, err error) {
	members, err := r.members(s)
	for _, m := range members {
		if p, exists := r.upstreams[m.Upstream]; exists && r.spend(parseSteps*len(p.Value)) {
			u, err := spec.ParseUpstream(p.Value, p.Vhost.Name)
			if err != nil {
				return nil, fmt.Errorf("upstream %q: %w", p.Name, err)
			}
			u.LinkSettings = m.Apply(u.LinkSettings)
			list = append(list, upstream{p, *u})
		}
	}
	return list, err
}

func (r *resolver) members(s selector) (members []spec.Member, err error) {
	expression := s.value
	switch set, exists := r.sets[s.value]; {
	case s.key == spec.UpstreamComponent:
		return []spec.Member{{Upstream: s.value}}, nil
	case s.key != spec.SetComponent:
	case s.value == "all":
		expression = ""
	case exists && r.spend(parseSteps*len(set)):
		return spec.ParseSet(set)
	default:
		return nil, nil
	}
	pattern, err := fsm.CompilePattern(expression)
	r.spend(compileSteps * len(expression))
	if err != nil {
		r.spend(maxSteps / 32) // it may have been found too large only by compiling it
		return nil, err
	}
	r.spend(pattern.Steps(compileSteps))
	for _, name := range r.names {
		if r.spend(pattern.Steps(len(name))) && pattern.MatchString(name) {
			members = append(members, spec.Member{Upstream: name})
		}
	}
	return members, nil
}

// byVhost returns the upstreams and sets among parameters.
func byVhost(parameters []fsm.ParameterInfo) map[fsm.VhostInfo][]fsm.ParameterInfo {
	found := map[fsm.VhostInfo][]fsm.ParameterInfo{}
	for _, p := range parameters {
		if p.Component == spec.UpstreamComponent || p.Component == spec.SetComponent {
			found[p.Vhost] = append(found[p.Vhost], p)
		}
	}
	return found
}
