package parameters

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
)

// Role is what a name means to a shovel. The numbers are stored.
type Role uint8

// The roles, which can be combined to select ties.
const (
	Source      Role = 1 << iota // the vhost of a local source
	Destination                  // the vhost of a local destination
	Login                        // a user that a local end runs as without a password
	Setter                       // the user who set the shovel

	Vhosts = Source | Destination
	Users  = Login | Setter
)

// State is the condition of a tie. It only ever rises, and the numbers are stored.
type State uint8

// The states.
const (
	Intact State = iota
	// Unstored is a user that was not stored when an existing shovel was tied. Unless it is the default
	// user, it had been deleted, so creating the user breaks the tie.
	Unstored
	Broken
)

// Tie links a shovel to a vhost or a user. Its encoded fields must never change.
type Tie struct {
	Role  Role
	Name  string
	State State
}

// Record belongs to one shovel or federation upstream. Its encoded fields must never change.
type Record struct {
	Vhost              uint64
	Name               string
	SetterKind, Setter string
	Ties               []Tie // shared with snapshots, so never modified

	Upstream bool `msgpack:"-"` // implied by the section of the image
}

// Digest returns the record's part of the state hash.
func (r Record) Digest() uint64 {
	h := digest.String(digest.Mix(digest.SeedShovel, r.Vhost), r.Name)
	h = digest.String(digest.String(h, r.SetterKind), r.Setter)
	if r.Upstream {
		h = digest.Bools(h, true)
	}
	for _, t := range r.Ties {
		h = digest.String(digest.Mix(digest.Mix(h, uint64(t.Role)), uint64(t.State)), t.Name)
	}
	return h
}

// Break returns the record after breaking the ties to a name that have one of the roles and at least
// the given state.
func (r Record) Break(roles Role, name string, from State) (_ Record, changed bool) {
	for i, t := range r.Ties {
		if t.Role&roles != 0 && t.State >= from && t.State != Broken && t.Name == name {
			r.Ties, changed = slices.Clone(r.Ties), true
			r.Ties[i].State = Broken
		}
	}
	return r, changed
}

// Has reports whether the record has a tie to a name, in any state.
func (r Record) Has(roles Role, name string) bool {
	return slices.ContainsFunc(r.Ties, func(t Tie) bool { return t.Role&roles != 0 && t.Name == name })
}

// BrokenNames returns the sorted names of the broken ties that have one of the roles.
func (r Record) BrokenNames(roles Role) (names []string) {
	for _, t := range r.Ties {
		if t.Role&roles != 0 && t.State == Broken {
			names = append(names, t.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
