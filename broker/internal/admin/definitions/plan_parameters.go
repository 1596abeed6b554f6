package definitions

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"

	"github.com/warrenmq/warren/broker/internal/format/parameter"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
)

// localParameters are the global parameters that describe one cluster, and are never copied.
var localParameters = []string{"internal_cluster_id", "imported_definition_hash_value", loadRecordName}

func (p *planner) planGlobalParameter(e *entry) {
	if e.name = e.label("name"); slices.Contains(localParameters, e.name) {
		e.outcome = passedOver
		return
	}
	if e.name == fsm.RabbitMQDefaultsParameter && e.find("value") != nil && p.draft.Totals().Queues > 0 &&
		p.draft.HasRabbitMQDefaults() != (string(e.get("value").raw()) == "true") {
		e.skip("it would change what dots mean in this cluster's MQTT topics; see --mqtt-dots")
		return
	}
	if e.find("value") == nil { // null is a valid value
		e.require("value")
	} else if e.name == parameter.MQTTPortVhosts || e.name == parameter.MQTTCertificateVhosts {
		// RabbitMQ exports an empty object as a list.
		if value := e.get("value").raw(); string(value) != "[]" && json.Unmarshal(value, new(map[string]any)) != nil {
			e.warn("the value is not a JSON object, so it selects no vhost for MQTT clients")
		}
	}
	p.storeParameter(e, "")
}

// planParameter plans the parameters that Warren stores as limits or policies. It leaves the others
// to planStoredParameter.
func (p *planner) planParameter(e *entry) (done bool) {
	e.name = e.label("name")
	vhost := p.locate(e)
	e.require("component", "value")
	switch component := e.text("component", ""); {
	case !e.ok():
	case component == "":
		e.fail("component must not be empty")
	case component == parameter.VhostLimits:
		unlimited := len(maps.Collect(p.draft.VhostLimits(vhost).All)) == 0
		p.limitVhost(e, e.vhost, e.limits(e.child("value")))
		if e.outcome == updated && unlimited {
			e.outcome = created
		}
	case component == parameter.OperatorPolicy, component == "policy":
		value := e.child("value")
		p.readPolicy(e, &value, component == parameter.OperatorPolicy)
		value.warnOfUnknownKeys()
	default:
		return false
	}
	return true
}

func (p *planner) planStoredParameter(e *entry) { p.storeParameter(e, e.text("component", "")) }

func (p *planner) storeParameter(e *entry, component string) {
	if !e.ok() {
		return
	}
	var compact bytes.Buffer
	_ = json.Compact(&compact, e.get("value").raw()) // the syntax is valid
	if compact.Len() > fsm.MaxParameterBytes {       // an export escapes characters such as <
		decoded, encoder := decodeJSON[any](compact.Bytes()), json.NewEncoder(&compact)
		compact.Reset()
		encoder.SetEscapeHTML(false)
		_ = encoder.Encode(decoded) // decoded JSON always encodes
	}
	name, value := e.name, string(bytes.TrimSpace(compact.Bytes()))
	v, _ := p.draft.Vhost(e.vhost)
	stored, exists := p.draft.Parameter(v.Number, component, name)
	if exists && spec.HasURIs(component) {
		value = spec.KeepPasswords(value, stored)
	}
	var refusal error
	if component == spec.Component {
		value, refusal = parameter.WithShovelMode(value, stored, p.draft)
	}
	if exists && reflect.DeepEqual(decodeJSON[any]([]byte(value)), decodeJSON[any]([]byte(stored))) &&
		!p.renewsTies(e, v.Number, component) {
		return // another spelling of the same value must not restart a shovel
	}
	switch err := cmp.Or(refusal, parameter.CheckLevel(component, p.draft.FeatureLevel()), parameter.Check(component, name, value)); {
	case errors.Is(err, parameter.ErrUnsupported):
		e.skip("%v", err)
	case err != nil:
		e.failAt(e.get("value"), "%v", err)
	case component == spec.Component:
		p.checkShovelEnds(e, value)
	case component == spec.UpstreamComponent:
		p.checkUpstream(e, value)
	}
	p.change(e, e.vhost, func(vhost uint64) fsm.Command {
		return fsm.PutParameter{Vhost: vhost, Component: component, Name: name, Value: value}
	})
	if e.ok() && component == spec.Component {
		p.shovels[[2]string{e.vhost, name}] = true
	}
	if source := remoteSource(component, value, e.vhost); e.ok() && source != "" && source != remoteSource(component, stored, e.vhost) {
		p.links.add(e.note(e.at, "the %s takes messages from %s", component, source))
	}
}

// remoteSource returns the first URI at which a shovel or an upstream reads from another broker, without
// its login, or "".
func remoteSource(component, value, vhost string) string {
	var uris []spec.URI
	if s, err := spec.Parse(value); err == nil && component == spec.Component {
		uris = s.Source.URIs
	} else if u, err := spec.ParseUpstream(value, vhost); err == nil && component == spec.UpstreamComponent {
		uris = u.URIs
	}
	for _, u := range uris {
		if !u.Local {
			return u.String()
		}
	}
	return ""
}

// checkShovelEnds skips a shovel that uses a skipped queue of this cluster, because it would declare
// an ordinary queue in its place. An import for one vhost may be a copy of another, and does not
// change URIs, so it also skips a shovel that would consume from another vhost.
func (p *planner) checkShovelEnds(e *entry, value string) {
	s, _ := spec.Parse(value) // already checked
	for _, warning := range spec.Warnings(value) {
		e.warn("%s", warning)
	}
	for n, end := range []spec.End{s.Source.End, s.Destination.End} {
		for _, uri := range end.URIs {
			foreign, isSource := p.vhost != "" && uri.Vhost != p.vhost, n == 0
			switch {
			case !e.ok() || !uri.Local:
			case p.unserved[reference{queues, uri.Vhost, end.Queue}]:
				e.skip("the shovel uses queue %q, which was skipped", end.Queue)
			case foreign && isSource:
				e.skip("the shovel would consume from vhost %q; correct its src-uri, or set it separately", uri.Vhost)
			case foreign:
				e.warn("the shovel publishes to vhost %q, because an import does not change its URIs", uri.Vhost)
			}
		}
	}
}

// checkUpstream is like checkShovelEnds.
func (p *planner) checkUpstream(e *entry, value string) {
	u, _ := spec.ParseUpstream(value, e.vhost) // already checked
	for _, warning := range spec.Warnings(value) {
		e.warn("%s", warning)
	}
	for _, uri := range u.URIs {
		if e.ok() && uri.Local && p.vhost != "" && uri.Vhost != p.vhost {
			e.skip("its links would consume from vhost %q; correct its uri, or set it separately", uri.Vhost)
		}
	}
}
