package access

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/cowlist"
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

// Defaults holds facts about the history of the cluster's users. Neither is ever cleared.
type Defaults struct {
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

// User looks up a user by name.
func (t *Table) User(name string) (UserInfo, bool) {
	if u := t.users[name]; u != nil {
		return u.info(), true
	}
	return UserInfo{}, false
}

// Adoption returns the last adoption of a default user with this name.
func (t *Table) Adoption(name string) (Adoption, bool) {
	a, ok := t.adoptions[name]
	return a, ok
}

// Defaults returns facts about the history of the cluster's users.
func (t *Table) Defaults() Defaults { return t.defaults }

// Permission looks up the permission of a user for a vhost.
func (t *Table) Permission(vhost uint64, user string) (PermissionInfo, bool) {
	if g := t.grants[vhost][user]; g != nil && g.permission != nil {
		return g.permission.info(), true
	}
	return PermissionInfo{}, false
}

// TopicPermissions returns the topic permissions of a user in a vhost, in no order.
func (t *Table) TopicPermissions(vhost uint64, user string) (list []TopicPermissionInfo) {
	if g := t.grants[vhost][user]; g != nil {
		for _, p := range g.topics {
			list = append(list, p.topicInfo())
		}
	}
	return list
}

// View is a point-in-time view of a Table. Any goroutine may read it without a lock.
type View struct {
	lastUser                      uint64
	defaults                      Defaults
	Adoptions                     map[string]Adoption
	DefaultLogins                 DefaultLogins
	users                         cowlist.View[user]
	permissions, topicPermissions cowlist.View[permission]
}

// View captures the table. It needs exclusive access, like a change.
func (t *Table) View() View {
	return View{lastUser: t.lastUser, defaults: t.defaults, Adoptions: maps.Clone(t.adoptions), DefaultLogins: t.defaultLogins,
		users: t.userRows.View(), permissions: t.permissions.View(), topicPermissions: t.topicPermissions.View()}
}

// Users returns the users, sorted by name.
func (v View) Users() (list []UserInfo) {
	for u := range v.users.All {
		list = append(list, u.info())
	}
	slices.SortFunc(list, func(a, b UserInfo) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// Filter selects permissions by the names of their vhost and user. nil selects all.
type Filter = func(vhost, user string) bool

// Permissions returns the selected permissions, sorted by vhost name and user.
func (v View) Permissions(keep Filter) []PermissionInfo {
	return sortedPermissions(v.permissions.All, keep, (*permission).info)
}

// TopicPermissions is like Permissions, and also sorts by exchange.
func (v View) TopicPermissions(keep Filter) []TopicPermissionInfo {
	return sortedPermissions(v.topicPermissions.All, keep, (*permission).topicInfo)
}

func sortedPermissions[Row any](all iter.Seq[*permission], keep Filter, describe func(*permission) Row) []Row {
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
