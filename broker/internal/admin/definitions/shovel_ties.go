package definitions

import (
	"slices"

	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
)

// ShovelName identifies a shovel, or a federation upstream, to which this file applies as well.
type ShovelName struct {
	Vhost    uint64
	Name     string
	Upstream bool
}

// LostAccess holds why a shovel is stopped, and why it no longer uses one of its URIs. Each may be "".
type LostAccess struct{ Stopped, URI string }

// admitsShovel is admits for a shovel. A file cannot record lost access, so an import would restore it.
func (x *Exported) admitsShovel(vhost, component, name string, lost LostAccess) bool {
	switch {
	case lost.Stopped != "":
		x.notes = append(x.notes, exportNote{parameters.name, vhost, name, true, "the " + component + " is stopped: " + lost.Stopped})
	case lost.URI != "":
		x.notes = append(x.notes, exportNote{parameters.name, vhost, name, false,
			"the file can restore a URI that the " + component + " no longer uses: " + lost.URI})
	}
	return lost.Stopped == ""
}

// brokenTies returns the deleted vhosts and users that a shovel was tied to.
func brokenTies(s *fsm.ShovelInfo) (list []reference) {
	for _, name := range s.DeletedVhosts {
		list = append(list, reference{section: vhosts, name: name})
	}
	for _, name := range s.DeletedUsers {
		list = append(list, reference{section: users, name: name})
	}
	if s.SetterDeleted && !slices.Contains(s.DeletedUsers, s.Setter) {
		list = append(list, reference{section: users, name: s.Setter})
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
	for _, s := range append(draft.Shovels(""), draft.Upstreams("")...) {
		for _, tie := range brokenTies(&s) {
			vacant[tie] = !inUse(draft, tie)
		}
	}
	return vacant
}

// renewsTies reports whether an unchanged entry is a shovel that must be set again, because the import
// itself creates all that it has lost. Any other vhost of the same name may be another tenant's.
func (p *planner) renewsTies(e *entry, vhost uint64, component string) bool {
	var s fsm.ShovelInfo
	switch component {
	case spec.Component:
		s, _ = p.draft.Shovel(vhost, e.name)
	case spec.UpstreamComponent:
		s, _ = p.draft.Upstream(vhost, e.name)
	}
	ties := brokenTies(&s)
	for _, tie := range ties {
		if !p.vacant[tie] || !inUse(p.draft, tie) {
			e.warn("the %s stays tied to the deleted %s %q; delete the %[1]s, or set it separately",
				component, tie.section.kind, tie.name)
			return false
		}
	}
	for _, tie := range ties {
		e.warn("the %s is set again and uses the %s %q, which this import creates", component, tie.section.kind, tie.name)
	}
	return len(ties) > 0
}
