package definitions

import "github.com/warrenmq/warren/fsm"

// brokenTies returns the deleted vhosts and users that a shovel was tied to.
func brokenTies(s *fsm.ShovelInfo) (list []reference) {
	for _, name := range s.DeletedVhosts {
		list = append(list, reference{section: vhosts, name: name})
	}
	for _, name := range s.DeletedUsers {
		list = append(list, reference{section: users, name: name})
	}
	return list
}

// inUse reports whether a vhost or a user has the name of a broken tie.
func inUse(draft fsm.Draft, tie reference) (found bool) {
	if tie.section == vhosts {
		_, found = draft.Vhost(tie.name)
	} else {
		_, found = draft.User(tie.name)
	}
	return found
}

// vacantTies returns the broken ties whose name is not in use before the import.
func vacantTies(draft fsm.Draft) map[reference]bool {
	vacant := map[reference]bool{}
	for _, s := range draft.Shovels("") {
		for _, tie := range brokenTies(&s) {
			vacant[tie] = !inUse(draft, tie)
		}
	}
	return vacant
}

// renewsTies reports whether an unchanged entry is a shovel that must be set again, because the import
// itself creates all that it has lost. Any other vhost of the same name may be another tenant's.
func (p *planner) renewsTies(e *entry, vhost uint64) bool {
	s, _ := p.draft.Shovel(vhost, e.name)
	ties := brokenTies(&s)
	for _, tie := range ties {
		if !p.vacant[tie] || !inUse(p.draft, tie) {
			e.warn("the shovel stays tied to the deleted %s %q; delete the shovel, or set it separately", tie.section.kind, tie.name)
			return false
		}
	}
	return len(ties) > 0
}
