package fsm

import (
	"cmp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/tables/access"
)

// The descriptions of users and permissions. Package [access] documents each.
type (
	UserInfo            = access.UserInfo
	PermissionInfo      = access.PermissionInfo
	TopicPermissionInfo = access.TopicPermissionInfo
	Adoption            = access.Adoption
	AccessDefaults      = access.Defaults
	DefaultLogin        = access.DefaultLogin
	DefaultLogins       = access.DefaultLogins
)

func (s *state) applyPutUser(c *PutUser) Result {
	r := s.access.PutUser(c)
	if r.Created {
		s.parameters.UntieNewUser(c.Name)
	}
	return r
}

func (s *state) applyDeleteUser(c *DeleteUser) Result {
	if r := s.access.DeleteUser(c); r.Code != OK {
		return r
	}
	s.parameters.UntieDeletedUser(c.Name)
	if _, limited := s.userLimits[c.Name]; limited {
		s.setUserLimits(c.Name, resourceLimits{})
		s.entry.resourcesChanged = true
	}
	return Result{}
}

func (s *state) applySetDefaultLogin(c *SetDefaultLogin) Result {
	before := s.access.DefaultLogins().Current()
	r := s.access.SetDefaultLogin(c)
	if r.Created { // the first login replaces that of guest
		s.entry.accessChanged = true
		s.entry.users = append(s.entry.users, cmp.Or(before.Name, "guest"), strings.Clone(c.Name))
	}
	return r
}

// accessChanged adds a change to the effects of the current entry.
func (s *state) accessChanged(c access.Change) {
	e := &s.entry
	e.accessChanged = true
	if len(e.users) == 0 || e.users[len(e.users)-1] != c.User {
		e.users = append(e.users, c.User)
	}
	s.events.recordAccess(c)
}

// accessView lets a long list be read without delaying Apply.
func accessView(m *Machine) access.View {
	m.mu.Lock() // taking a view modifies the lists
	defer m.mu.Unlock()
	return stateOf(m).access.View()
}

// User looks up a stored user by name.
func (m *Machine) User(name string) (UserInfo, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).access.User(name)
}

// Users returns all stored users, sorted by name.
func (m *Machine) Users() []UserInfo { return accessView(m).Users() }

// Adoption returns the record of the last adoption of a default user with this name.
func (m *Machine) Adoption(name string) (Adoption, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).access.Adoption(name)
}

// DefaultLogins returns the logins that the nodes' settings have given the default user.
func (m *Machine) DefaultLogins() DefaultLogins {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).access.DefaultLogins()
}

// AccessDefaults returns facts about the history of the cluster's users.
func (m *Machine) AccessDefaults() AccessDefaults {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).access.Defaults()
}

// Permission looks up the permission of a user for a vhost.
func (m *Machine) Permission(vhost uint64, user string) (PermissionInfo, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).access.Permission(vhost, user)
}

// Permissions returns all permissions, sorted by vhost name and user.
func (m *Machine) Permissions() []PermissionInfo { return m.PermissionsWhere(nil) }

// GrantFilter selects permissions by the names of their vhost and user. It is called without a
// lock. A nil GrantFilter selects all.
type GrantFilter func(vhost, user string) bool

// PermissionsWhere returns the part of Permissions that keep selects.
func (m *Machine) PermissionsWhere(keep GrantFilter) []PermissionInfo {
	return accessView(m).Permissions(keep)
}

// UserTopicPermissions returns the topic permissions of a user in a vhost, sorted by exchange.
func (m *Machine) UserTopicPermissions(vhost uint64, user string) (list []TopicPermissionInfo) {
	m.mu.RLock()
	list = stateOf(m).access.TopicPermissions(vhost, user)
	m.mu.RUnlock()
	slices.SortFunc(list, func(a, b TopicPermissionInfo) int { return strings.Compare(a.Exchange, b.Exchange) })
	return list
}

// TopicPermissions returns all topic permissions, sorted by vhost name, user and exchange.
func (m *Machine) TopicPermissions() []TopicPermissionInfo { return m.TopicPermissionsWhere(nil) }

// TopicPermissionsWhere returns the part of TopicPermissions that keep selects.
func (m *Machine) TopicPermissionsWhere(keep GrantFilter) []TopicPermissionInfo {
	return accessView(m).TopicPermissions(keep)
}

type accountsSection access.Image

func (i *accountsSection) rows() *access.Image  { return (*access.Image)(i) }
func (i *accountsSection) capture(v *saver)     { *i.rows() = v.access.Image() }
func (i *accountsSection) load(l *loader) error { return l.access.Load(i.rows()) }
func (i *accountsSection) renumber(by offsets)  { i.rows().Renumber(by.object, by.user) }

// defaultLoginsSection belongs to the cluster's settings, so a restore keeps the target's.
type defaultLoginsSection struct{ Logins DefaultLogins }

func (i *defaultLoginsSection) capture(v *saver) { i.Logins = v.access.DefaultLogins }
func (i *defaultLoginsSection) renumber(offsets) {}

func (i *defaultLoginsSection) load(l *loader) error {
	l.access.LoadDefaultLogins(i.Logins)
	return nil
}
