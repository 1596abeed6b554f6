package fsm

import (
	"cmp"
	"slices"
	"strings"
)

// UserInfo describes a stored user.
type UserInfo struct {
	Number          uint64 // never reused, so it distinguishes users that had the same name
	Name            string
	Tags            []string
	Algorithm, Hash string // Hash is empty if the user has no password
}

// PermissionInfo describes the permission of a user for a vhost.
type PermissionInfo struct{ Vhost, User, Configure, Write, Read string }

// TopicPermissionInfo describes the topic permission of a user for an exchange.
type TopicPermissionInfo struct{ Vhost, User, Exchange, Write, Read string }

// Adoption records the last AdoptDefaultUser that took effect for a name. It outlives the user.
type Adoption struct {
	Number          uint64 // of the user that the command created
	Algorithm, Hash string // the configured password at that time
}

// AccessDefaults holds the facts that decide the default for anonymous access. Neither is ever
// cleared.
type AccessDefaults struct {
	NewCluster   bool // MarkNewCluster was applied
	UsersCreated bool // PutUser has created a user
}

func (u *user) info() UserInfo {
	info := u.UserInfo
	info.Tags = slices.Clone(info.Tags)
	return info
}

func (p *permission) info() PermissionInfo {
	return PermissionInfo{Vhost: p.vhost.name, User: p.user,
		Configure: p.configure, Write: p.write, Read: p.read}
}

func (p *permission) topicInfo() TopicPermissionInfo {
	return TopicPermissionInfo{Vhost: p.vhost.name, User: p.user, Exchange: p.exchange,
		Write: p.write, Read: p.read}
}

// User looks up a stored user by name.
func (m *Machine) User(name string) (UserInfo, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if u := m.state.access.users[name]; u != nil {
		return u.info(), true
	}
	return UserInfo{}, false
}

// Users returns all stored users, sorted by name.
func (m *Machine) Users() (list []UserInfo) {
	m.mu.Lock() // taking a view modifies the list
	rows := m.state.access.userRows.View()
	m.mu.Unlock()
	for u := range rows.All {
		list = append(list, u.info())
	}
	slices.SortFunc(list, func(a, b UserInfo) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// Adoption returns the record of the last adoption of a default user with this name.
func (m *Machine) Adoption(name string) (Adoption, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	a, ok := m.state.access.adoptions[name]
	return a, ok
}

// AccessDefaults returns the facts that decide the default for anonymous access.
func (m *Machine) AccessDefaults() AccessDefaults {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.access.defaults
}

// grant returns the permissions of a user in a vhost. They are empty if either does not exist.
func (s *state) grant(vhost uint64, user string) grant {
	if v := s.vhosts[vhost]; v != nil && v.grants[user] != nil {
		return *v.grants[user]
	}
	return grant{}
}

// Permission looks up the permission of a user for a vhost.
func (m *Machine) Permission(vhost uint64, user string) (PermissionInfo, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if p := m.state.grant(vhost, user).permission; p != nil {
		return p.info(), true
	}
	return PermissionInfo{}, false
}

// Permissions returns all permissions, sorted by vhost name and user.
func (m *Machine) Permissions() (list []PermissionInfo) {
	for _, p := range m.sortedPermissions(false) {
		list = append(list, p.info())
	}
	return list
}

// UserTopicPermissions returns the topic permissions of a user in a vhost, sorted by exchange.
func (m *Machine) UserTopicPermissions(vhost uint64, user string) (list []TopicPermissionInfo) {
	m.mu.RLock()
	for _, p := range m.state.grant(vhost, user).topics {
		list = append(list, p.topicInfo())
	}
	m.mu.RUnlock()
	slices.SortFunc(list, func(a, b TopicPermissionInfo) int { return strings.Compare(a.Exchange, b.Exchange) })
	return list
}

// TopicPermissions returns all topic permissions, sorted by vhost name, user and exchange.
func (m *Machine) TopicPermissions() (list []TopicPermissionInfo) {
	for _, p := range m.sortedPermissions(true) {
		list = append(list, p.topicInfo())
	}
	return list
}

// sortedPermissions reads from a view, so that a long list does not delay Apply.
func (m *Machine) sortedPermissions(topic bool) []*permission {
	m.mu.Lock() // taking a view modifies the list
	rows := m.state.access.permissionRows(topic).View()
	m.mu.Unlock()
	return slices.SortedFunc(rows.All, comparePermissions)
}

func comparePermissions(a, b *permission) int {
	return cmp.Or(strings.Compare(a.vhost.name, b.vhost.name), strings.Compare(a.user, b.user),
		strings.Compare(a.exchange, b.exchange))
}
