package auth

import (
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/internal/auth/ldap"
	"github.com/warrenmq/warren/fsm"
)

// spellings finds stored users by the folded form of their names. It is built at its first use, so it
// costs nothing without LDAP or a web service.
type spellings struct {
	mu    sync.Mutex
	names map[string][]string // those that differ from their folded form, by that form; guarded by mu
}

// find returns the stored users whose names have a folded form.
func (s *spellings) find(state State, folded string) (users []fsm.UserInfo) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.names == nil {
		s.names = map[string][]string{}
		for _, user := range state.Users() {
			s.set(user.Name, true)
		}
	}
	for _, name := range append([]string{folded}, s.names[folded]...) {
		if user, exists := state.User(name); exists {
			users = append(users, user)
		}
	}
	return users
}

func (s *spellings) set(name string, exists bool) {
	folded := ldap.Fold(name)
	names := slices.DeleteFunc(s.names[folded], func(other string) bool { return other == name })
	if exists && name != folded {
		names = append(names, name)
	}
	if s.names[folded] = names; len(names) == 0 {
		delete(s.names, folded)
	}
}

// NoteApplied tells a Directory about a change of its state. It may be called before Attach.
func NoteApplied(d *Directory, a *fsm.Applied) {
	replaced := a.Replaced || a.Restored
	if !replaced && len(a.Users) == 0 {
		return
	}
	s := &d.spellings
	s.mu.Lock()
	defer s.mu.Unlock()
	if replaced || s.names == nil {
		s.names = nil
		return
	}
	for _, name := range a.Users {
		_, exists := d.state.User(name)
		s.set(name, exists)
	}
}

// ShadowedBy returns a test for the users of LDAP or the web service that stored users of these names
// would replace.
func ShadowedBy(names []string) func(*Identity) bool {
	folded := make(map[string]bool, len(names))
	for _, name := range names {
		folded[ldap.Fold(name)] = true
	}
	return func(id *Identity) bool {
		return id != nil && (id.hasLDAPRights() || id.kind == serviceUser) && folded[ldap.Fold(id.Name)]
	}
}

// namesakes returns the stored and default users that have a name in any spelling.
func (d *Directory) namesakes(name string) []fsm.UserInfo {
	folded := ldap.Fold(name)
	if own := d.DefaultName(); ldap.Fold(own) == folded && d.IsDefaultUser(own) {
		return []fsm.UserInfo{{Name: own}}
	}
	return d.spellings.find(d.state, folded)
}
