package definitions

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/fsm"
)

// pendingPolicy is a policy that has been read, and waits for planPolicies.
type pendingPolicy struct {
	entry *entry
	fsm.PutPolicy
}

// planPolicies plans the user policies and then the operator policies, each in order of precedence. In
// another order, a new policy could apply for a moment, and evict messages that a queue's own policy keeps.
func (p *planner) planPolicies() {
	p.each(policies, func(e *entry) {
		e.name = e.label("name")
		p.locate(e)
		p.readPolicy(e, &e.object, false)
	}, "vhost", "name")
	slices.SortStableFunc(p.policies, func(a, b pendingPolicy) int {
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.Name, b.Name))
	})
	for _, operator := range []bool{false, true} {
		for _, pending := range p.policies {
			if pending.Operator == operator && p.ctx.Err() == nil {
				p.putPolicy(pending.entry, pending.PutPolicy)
			}
		}
	}
}

func (p *planner) readPolicy(e *entry, o *object, operator bool) {
	o.require("pattern", "definition")
	c := fsm.PutPolicy{Operator: operator, Name: e.name, Pattern: o.text("pattern", ""),
		ApplyTo: o.keyword("apply-to", "all"), Priority: o.integer("priority")}
	definition := o.settings("definition")
	if !operator && p.dropInvalidMaxAge(e, c, definition) {
		return
	}
	c.Definition = o.table("definition", definition)
	e.pending, p.policies = true, append(p.policies, pendingPolicy{e, c})
}

func (p *planner) putPolicy(e *entry, c fsm.PutPolicy) {
	p.change(e, e.vhost, func(vhost uint64) fsm.Command { c.Vhost = vhost; return c })
	vhost := e.vhost
	p.review(e, c.Definition, func(d diagnosis.Declaration) []string {
		return append(p.draft.PolicyWarnings(vhost, c.Definition), d.PolicyWarnings(c.ApplyTo)...)
	})
	e.pending = false
	p.finish(e)
}
