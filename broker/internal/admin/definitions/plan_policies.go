package definitions

import (
	"cmp"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/fsm"
)

// pendingPolicy is a policy that has been read, and waits for planPolicies.
type pendingPolicy struct {
	entry *entry
	fsm.PutPolicy
}

// maxBatchBytes limits the log entry that changes the policies of a vhost.
const maxBatchBytes = 8 << 20

// planPolicies plans each vhost's user policies and then its operator policies, in order of precedence.
// If they are set one at a time, that order keeps a new policy from applying for a moment only.
func (p *planner) planPolicies() {
	p.each(policies, func(e *entry) {
		e.name = e.label("name")
		p.locate(e)
		p.readPolicy(e, &e.object, false)
	}, "vhost", "name")
	slices.SortStableFunc(p.policies, func(a, b pendingPolicy) int {
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.Name, b.Name))
	})
	byVhost := map[string][]pendingPolicy{}
	for _, operator := range []bool{false, true} {
		for _, pending := range p.policies {
			if pending.Operator == operator {
				byVhost[pending.entry.vhost] = append(byVhost[pending.entry.vhost], pending)
			}
		}
	}
	for _, vhost := range slices.Sorted(maps.Keys(byVhost)) {
		first, all := len(p.changes), byVhost[vhost]
		for _, pending := range all {
			if p.ctx.Err() == nil {
				p.putPolicy(pending.entry, pending.PutPolicy)
			}
		}
		p.batchPolicies(all[0].entry, first)
	}
}

// batchPolicies replaces the changes of policies from p.changes[first] on with one, so that each queue
// gets only its final settings. They all belong to the vhost of e.
func (p *planner) batchPolicies(e *entry, first int) {
	var puts []fsm.PutPolicy
	var others []broker.Change // they lift limits
	size := 0
	for _, change := range p.changes[first:] {
		if put, ok := change.Command(0).(fsm.PutPolicy); ok {
			puts, size = append(puts, put), size+len(put.Name)+len(put.Pattern)+len(put.Definition)
		} else {
			others = append(others, change)
		}
	}
	v, _ := p.draft.Vhost(e.vhost)
	switch {
	case len(puts) < 2 || p.draft.CheckFeatureLevel(fsm.PutPolicies{}).Code != fsm.OK:
	case len(p.draft.Queues(v.Number)) == 0: // nothing can be lost, and small entries delay other clients less
	case size > maxBatchBytes:
		e.fail("the changed policies of a vhost with queues may have at most %d MiB; import them in parts", maxBatchBytes>>20)
	default:
		batch := func(vhost uint64) fsm.Command { return fsm.PutPolicies{Vhost: vhost, Policies: puts} }
		p.changes = append(append(p.changes[:first], others...), broker.Change{Vhost: e.vhost, Command: batch})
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
