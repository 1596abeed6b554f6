package fsm

import (
	"cmp"
	"iter"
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
func (m *Machine) Users() []UserInfo {
	m.mu.Lock() // taking a view modifies the list
	rows := m.state.access.userRows.View()
	m.mu.Unlock()
	return sortedUsers(rows.All)
}

func sortedUsers(users iter.Seq[*user]) (list []UserInfo) {
	for u := range users {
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
func (m *Machine) Permissions() []PermissionInfo { return m.PermissionsWhere(nil) }

// GrantFilter selects permissions by the names of their vhost and user. It is called without a
// lock. A nil GrantFilter selects all.
type GrantFilter func(vhost, user string) bool

// PermissionsWhere returns the part of Permissions that keep selects.
func (m *Machine) PermissionsWhere(keep GrantFilter) []PermissionInfo {
	return sortedPermissions(m.permissionView(false), keep, (*permission).info)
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
func (m *Machine) TopicPermissions() []TopicPermissionInfo { return m.TopicPermissionsWhere(nil) }

// TopicPermissionsWhere returns the part of TopicPermissions that keep selects.
func (m *Machine) TopicPermissionsWhere(keep GrantFilter) []TopicPermissionInfo {
	return sortedPermissions(m.permissionView(true), keep, (*permission).topicInfo)
}

// permissionView yields the permissions from a view, so that a long list does not delay Apply.
func (m *Machine) permissionView(topic bool) iter.Seq[*permission] {
	m.mu.Lock() // taking a view modifies the list
	defer m.mu.Unlock()
	return m.state.access.permissionRows(topic).View().All
}

func sortedPermissions[Row any](all iter.Seq[*permission], keep GrantFilter, describe func(*permission) Row) []Row {
	var kept []*permission
	for p := range all {
		if keep == nil || keep(p.vhost.name, p.user) {
			kept = append(kept, p)
		}
	}
	slices.SortFunc(kept, comparePermissions)
	rows := slices.Grow([]Row(nil), len(kept))
	for _, p := range kept {
		rows = append(rows, describe(p))
	}
	return rows
}

func comparePermissions(a, b *permission) int {
	return cmp.Or(strings.Compare(a.vhost.name, b.vhost.name), strings.Compare(a.user, b.user),
		strings.Compare(a.exchange, b.exchange))
}
