package management

import (
	"encoding/json"
	"net/http"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/jsontable"
	"github.com/warrenmq/warren/fsm"
)

// forPolicies and forOperatorPolicies bind a policy handler to one kind of policy.
func forPolicies(f func(*call, bool) error) handler {
	return func(c *call) error { return f(c, false) }
}

func forOperatorPolicies(f func(*call, bool) error) handler {
	return func(c *call) error { return f(c, true) }
}

// policyValue returns the keys of a policy's JSON that a client sets.
func policyValue(p *fsm.PolicyInfo) object {
	return object{"pattern": p.Pattern, "apply-to": p.ApplyTo, "priority": p.Priority,
		"definition": fromTable(p.Definition)}
}

func (c *call) policyObject(p *fsm.PolicyInfo) object {
	o := policyValue(p)
	o["vhost"], o["name"] = p.Vhost, p.Name
	if warnings := c.inspection.PolicyWarnings(p.Vhost, p.Definition); len(warnings) > 0 {
		o["warnings"] = warnings
	}
	return o
}

func (c *call) policyList(operator bool, vhosts ...fsm.VhostInfo) error {
	items := []object{}
	for _, v := range vhosts {
		rows := c.inspection.Policies(v, operator)
		for i := range rows {
			items = append(items, c.policyObject(&rows[i]))
		}
	}
	return c.list(items, "pattern")
}

func (c *call) policies(operator bool) error { return c.policyList(operator, c.inspection.Vhosts()...) }

func (c *call) vhostPolicies(operator bool) error {
	v, err := c.lookupVhost(c.args[0])
	if err != nil {
		return err
	}
	return c.policyList(operator, v)
}

// lookupPolicy returns the policy named in the request path.
func (c *call) lookupPolicy(operator bool) (fsm.VhostInfo, fsm.PolicyInfo, error) {
	v, err := c.lookupVhost(c.args[0])
	if err != nil {
		return v, fsm.PolicyInfo{}, err
	}
	p, ok := c.inspection.Policy(v, operator, c.args[1])
	if !ok {
		return v, p, errNotFound
	}
	return v, p, nil
}

func (c *call) policy(operator bool) error {
	_, p, err := c.lookupPolicy(operator)
	if err != nil {
		return err
	}
	return c.one(c.policyObject(&p))
}

func (c *call) putPolicy(operator bool) error {
	v, err := c.lookupVhost(c.args[0])
	if err != nil {
		return err
	}
	b, err := c.body()
	if err != nil {
		return err
	}
	return c.storePolicy(v, operator, c.args[1], b)
}

// policy returns the policy that b describes.
func (b body) policy(operator bool, name string) (p fsm.PutPolicy, err error) {
	for _, key := range []string{"pattern", "definition"} {
		if b[key] == nil {
			return p, badRequest("key_missing: %s", key)
		}
	}
	p = fsm.PutPolicy{Operator: operator, Name: name}
	if p.Pattern, err = b.text("pattern", ""); err != nil {
		return p, err
	}
	if p.ApplyTo, err = b.keyword("apply-to", "all"); err != nil {
		return p, err
	}
	if p.Priority, err = b.integer("priority"); err != nil {
		return p, err
	}
	definition, ok := b["definition"].(map[string]any)
	if !ok {
		return p, badRequest("definition must be an object, not %.60v", b["definition"])
	}
	if p.Definition, err = jsontable.Encode(definition); err != nil {
		return p, badRequest("definition: %v", err)
	}
	return p, nil
}

// storePolicy sets the policy that b describes, and responds.
func (c *call) storePolicy(v fsm.VhostInfo, operator bool, name string, b body) error {
	p, err := b.policy(operator, name)
	if err != nil {
		return err
	}
	return c.withSession(v.Name, func(s *broker.Session) error {
		var created bool
		err := c.changePolicy(v, p, func() (err error) {
			created, err = s.PutPolicy(c.ctx, p)
			return err
		})
		if err != nil {
			return err
		}
		c.warn(c.declared(v, p.Definition).PolicyWarnings(p.ApplyTo)...)
		c.warn(c.inspection.PolicyWarnings(v.Name, p.Definition)...)
		if key, value, _ := fsm.FederationKey(p.Definition); key == "federation-upstream-pattern" {
			if _, err := fsm.CompilePattern(value); err != nil {
				c.warn(key + " has no effect: " + err.Error())
			}
		}
		return c.put(!created)
	})
}

func (c *call) deletePolicy(operator bool) error {
	v, p, err := c.lookupPolicy(operator)
	if err != nil {
		return err
	}
	return c.withSession(v.Name, func(s *broker.Session) error {
		if err := c.removePolicy(s, operator, p.Name); err != nil {
			return err
		}
		return c.done(http.StatusNoContent)
	})
}

// orNull returns name, or nil (JSON null) if it is empty.
func orNull(name string) any {
	if name == "" {
		return nil
	}
	return name
}

// integer returns an integer field, or 0 if it is absent. It also accepts strings, which some tools
// send.
func (b body) integer(name string) (int64, error) {
	var text string
	switch v := b[name].(type) {
	case nil:
		return 0, nil
	case json.Number:
		text = strings.TrimSuffix(v.String(), ".0")
	case string:
		text = v
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0, badRequest("%s must be an integer, not %.60v", name, b[name])
	}
	return n, nil
}
