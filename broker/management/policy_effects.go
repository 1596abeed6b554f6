package management

import (
	"slices"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
)

// previewPolicy responds with the effects that a PUT of the body would have, or a DELETE.
func (c *call) previewPolicy(operator bool) error {
	v, err := c.lookupVhost(c.args[0])
	if err != nil {
		return err
	}
	b, err := c.body()
	if err != nil {
		return err
	}
	deletion, err := b.flag("delete")
	var change fsm.Command = fsm.DeletePolicy{Operator: operator, Name: c.args[1]}
	if err == nil && !deletion {
		change, err = b.policy(operator, c.args[1])
	}
	if err != nil {
		return err
	}
	effects, err := c.inspection.PreviewPolicy(c.ctx, v, change)
	if err != nil {
		return err
	}
	o := removalObject(c.inspection.PreviewPolicyLosses(c.ctx, effects))
	o["warnings"] = append([]string{}, effects.Warnings...)
	return c.ok(o)
}

// changePolicy runs change, which applies the command, and adds its effects to the response if it
// succeeds.
func (c *call) changePolicy(v fsm.VhostInfo, command fsm.Command, change func() error) error {
	effects, _ := c.inspection.PreviewPolicy(c.ctx, v, command) // change reports a refusal
	if err := change(); err != nil {
		return err
	}
	c.warn(effects.Warnings...)
	return nil
}

// removePolicy deletes a policy, without responding.
func (c *call) removePolicy(s *broker.Session, operator bool, name string) error {
	return c.changePolicy(s.Vhost, fsm.DeletePolicy{Operator: operator, Name: name}, func() error {
		return s.DeletePolicy(c.ctx, operator, name)
	})
}

// policyNames returns a queue's user policies in order of precedence.
func policyNames(q *broker.QueueRow) []string {
	return slices.DeleteFunc([]string{q.Policy, q.SecondPolicy}, func(name string) bool { return name == "" })
}

// addUnusedPolicies adds the fields that say why a policy or a key does not act on a queue.
func (c *call) addUnusedPolicies(o object, q *broker.QueueRow) {
	displaced, ignored := c.inspection.UnusedPolicies(q)
	if len(displaced) > 0 {
		o["displaced_policies"] = displaced
	}
	if len(ignored) > 0 {
		o["ignored_policy_keys"] = ignored
	}
}
