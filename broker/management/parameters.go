package management

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/parameter"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
)

// limitsName is the name of a vhost's only parameter of the component vhost-limits.
const limitsName = "limits"

var (
	anyPolicymaker = requirement{role: auth.Policymaker}
	// The paths of parameters name the component first and the vhost second.
	seeParameters = requirement{role: auth.Policymaker, text: "tag policymaker and vhost access",
		onPath: func(c *call) error { return c.inspection.PermitContents(c.args[1]) }}
	changeParameter = requirement{role: auth.Policymaker, onPath: func(c *call) error {
		if c.args[0] == parameter.VhostLimits || c.args[0] == parameter.OperatorPolicy {
			return administrator.check(c) // as at their own routes
		}
		return seeParameters.onPath(c)
	}, text: "tag policymaker and vhost access; tag administrator for limits and operator policies"}
)

func parameterRoutes() []route {
	return []route{
		{get, "parameters", anyPolicymaker, (*call).parameters},
		{get, "parameters/{component}", anyPolicymaker, (*call).parameters},
		{get, "parameters/{component}/{vhost}", seeParameters, (*call).parameters},
		{get, "parameters/{component}/{vhost}/{name}", seeParameters, (*call).parameter},
		{put, "parameters/{component}/{vhost}/{name}", changeParameter, (*call).putParameter},
		{del, "parameters/{component}/{vhost}/{name}", changeParameter, singleOptions.guard((*call).deleteParameter)},

		{get, "global-parameters", anyPolicymaker, (*call).globalParameters},
		{get, "global-parameters/{name}", anyPolicymaker, (*call).globalParameter},
		{put, "global-parameters/{name}", administrator, (*call).putGlobalParameter},
		{del, "global-parameters/{name}", administrator, singleOptions.guard((*call).deleteGlobalParameter)},
		{put, "cluster-name", administrator, (*call).putClusterName},
	}
}

// matchingParameters returns the parameters that have the component, vhost and name in the request
// path, as far as it gives them. Like RabbitMQ, it includes limits and operator policies.
func (c *call) matchingParameters() ([]object, error) {
	vhosts := c.inspection.Vhosts()
	if len(c.args) > 1 {
		v, err := c.lookupVhost(c.args[1])
		if err != nil {
			return nil, err
		}
		vhosts = []fsm.VhostInfo{v}
	}
	items := []object{}
	add := func(component, vhost, name string, value func() any) {
		if key := []string{component, vhost, name}; slices.Equal(c.args, key[:len(c.args)]) {
			items = append(items, object{"component": component, "vhost": vhost, "name": name, "value": value()})
		}
	}
	for _, p := range c.inspection.Parameters() {
		if p.Component != "" {
			add(p.Component, p.Vhost.Name, p.Name, func() any { return c.listedValue(&p) })
		}
	}
	for _, v := range vhosts {
		if limits := limitValues(c.inspection.VhostLimits(v)); len(limits) > 0 && c.user.SeesContents(v) {
			add(parameter.VhostLimits, v.Name, limitsName, func() any { return limits })
		}
		for _, p := range c.inspection.Policies(v, true) {
			add(parameter.OperatorPolicy, v.Name, p.Name, func() any { return policyValue(&p) })
		}
	}
	return items, nil
}

// listedValue returns a parameter's value. Only administrators, who can also export them, see the
// passwords in it.
func (c *call) listedValue(p *fsm.ParameterInfo) json.RawMessage {
	value := p.Value
	if p.Component == spec.Component {
		value = spec.AsWritten(value)
	}
	if spec.HasURIs(p.Component) && (!c.user.Is(auth.Administrator) || queryFlag(c.r.URL.Query(), "hide_passwords")) {
		return json.RawMessage(spec.Redact(value))
	}
	return json.RawMessage(value)
}

func (c *call) parameters() error {
	items, err := c.matchingParameters()
	if err != nil {
		return err
	}
	return c.list(items)
}

func (c *call) lookupParameter() (object, error) {
	items, err := c.matchingParameters()
	if err != nil || len(items) == 0 {
		return nil, errNotFound
	}
	return items[0], nil
}

func (c *call) parameter() error {
	o, err := c.lookupParameter()
	if err != nil {
		return err
	}
	return c.one(o)
}

// parameterValue returns the body's key "value", which may hold any JSON.
func (c *call) parameterValue() (any, error) {
	b, err := c.body()
	if err != nil {
		return nil, err
	}
	value, given := b["value"]
	if !given {
		return nil, badRequest("key_missing: value")
	}
	return value, nil
}

func (c *call) putParameter() error {
	component, name := c.args[0], c.args[2]
	v, err := c.lookupVhost(c.args[1])
	if err != nil {
		return err
	}
	value, err := c.parameterValue()
	if err != nil {
		return err
	}
	fields, isObject := value.(map[string]any)
	switch {
	case component == "":
		return errNotFound
	case component != parameter.VhostLimits && component != parameter.OperatorPolicy:
		return c.storeParameter(v.Name, component, name, value, c.put)
	case !isObject:
		return badRequest("the value of a %s parameter must be an object", component)
	case component == parameter.OperatorPolicy:
		if err := putPolicyOptions.check("", fields); err != nil {
			return err
		}
		return c.storePolicy(v, true, name, fields)
	case name != limitsName:
		return badRequest("the only %s parameter is named %s", component, limitsName)
	}
	_, missing := c.lookupParameter()
	if err := c.replaceVhostLimits(v, fields); err != nil {
		return err
	}
	return c.put(missing == nil)
}

// storeParameter sets a parameter and calls respond. Numbers keep their text.
func (c *call) storeParameter(vhost, component, name string, value any, respond func(existed bool) error) error {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return err
	}
	return c.withSession(vhost, func(s *broker.Session) error {
		created, err := s.PutParameter(c.ctx, component, name, strings.TrimSpace(text.String()))
		if err != nil {
			return err
		}
		if spec.HasURIs(component) {
			c.warn(spec.Warnings(text.String())...)
		} else if component == spec.SetComponent {
			c.warnOfSet(vhost, name, text.String())
		}
		if component == spec.Component {
			c.awaitBindings(func(p *fsm.ParameterInfo) bool { return p.Vhost.Name == vhost && p.Name == name })
		}
		return respond(!created)
	})
}

func (c *call) deleteParameter() error {
	if _, err := c.lookupParameter(); err != nil {
		return err
	}
	component, name := c.args[0], c.args[2]
	v, err := c.lookupVhost(c.args[1])
	switch {
	case err != nil:
	case component == parameter.VhostLimits:
		err = c.replaceVhostLimits(v, nil)
	default:
		err = c.withSession(v.Name, func(s *broker.Session) error {
			if component == parameter.OperatorPolicy {
				return c.removePolicy(s, true, name)
			}
			return s.DeleteParameter(c.ctx, component, name, "")
		})
	}
	if err != nil {
		return err
	}
	return c.done(http.StatusNoContent)
}
