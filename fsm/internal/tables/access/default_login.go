package access

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/command"
)

// DefaultLogin is a name and a password hash that a node's settings gave the default user. Its
// fields are part of the snapshot format.
type DefaultLogin struct{ Name, Algorithm, Hash string }

// DefaultLogins lists the default user's logins, oldest first. The last one is in effect. A list is
// never modified, so readers may share it.
type DefaultLogins []DefaultLogin

// Current returns the login that is in effect, or the zero value if the list is empty.
func (l DefaultLogins) Current() DefaultLogin {
	if len(l) == 0 {
		return DefaultLogin{}
	}
	return l[len(l)-1]
}

// mix leaves h unchanged for an empty list, so that states below feature level 29 keep their hashes.
func (l DefaultLogins) mix(h uint64) uint64 {
	for _, login := range l {
		h = digest.String(digest.String(digest.String(h, login.Name), login.Algorithm), login.Hash)
	}
	return h
}

// DefaultLogins returns the logins that SetDefaultLogin has stored.
func (t *Table) DefaultLogins() DefaultLogins { return t.defaultLogins }

// LoadDefaultLogins sets the logins of a snapshot.
func (t *Table) LoadDefaultLogins(l DefaultLogins) { t.defaultLogins = l }

// SetDefaultLogin applies the command of that name.
func (t *Table) SetDefaultLogin(c *command.SetDefaultLogin) command.Result {
	if r := checkDefaultUser(c.Name, c.Algorithm, c.Hash); r.Code != command.OK {
		return r
	}
	if t.defaultLogins.Current().Hash != c.Previous || t.adoptions[c.Name].Hash != c.Adopted {
		return command.Result{}
	}
	kept := t.defaultLogins[max(0, len(t.defaultLogins)+1-command.MaxDefaultLogins):]
	login := DefaultLogin{strings.Clone(c.Name), strings.Clone(c.Algorithm), strings.Clone(c.Hash)}
	t.defaultLogins = append(slices.Clip(kept), login)
	return command.Result{Created: true}
}
