// Package access holds the stored users and their permissions. It validates patterns, but the
// broker matches them and checks passwords.
package access

import (
	"fmt"
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/cowlist"
	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/pattern"
	"github.com/warrenmq/warren/fsm/internal/base/scale"
)

// Table holds the users and their permissions. It is empty below feature level 2.
type Table struct {
	env Environment

	lastUser  uint64 // last number assigned to a user
	defaults  Defaults
	adoptions map[string]Adoption // by user name

	defaultLogins DefaultLogins

	users            map[string]*user
	userRows         cowlist.List[user]
	permissions      cowlist.List[permission]
	topicPermissions cowlist.List[permission]

	grants map[uint64]map[string]*grant // derived: by vhost number and user name
	sum    uint64
}

// Environment is what a Table needs from the rest of the state.
type Environment struct {
	VhostName func(number uint64) (name string, exists bool)
	Patterns  *pattern.Cache
	Changed   func(Change)
	Scale     *scale.Factor // of the limits on users and permissions
}

// Change reports that a user or one of its permissions was set or deleted.
type Change struct {
	User    string
	Deleted bool

	Before, After   *UserInfo // Before is nil for a new user, and After unless a user was set
	Permission      *PermissionInfo
	TopicPermission *TopicPermissionInfo
}

// NewTable returns an empty table.
func NewTable(env Environment) Table {
	return Table{env: env, users: map[string]*user{}, adoptions: map[string]Adoption{},
		grants: map[uint64]map[string]*grant{}}
}

// Sum returns the part of the state hash for the users, permissions and adoptions.
func (t *Table) Sum() uint64 { return t.sum }

type vhostID struct {
	number uint64
	name   string
}

// user is a stored user. Snapshots share UserInfo, so a change replaces the whole user.
type user struct {
	UserInfo

	// Derived fields.
	grants map[uint64]*grant // by vhost number
	row    int               // index in Table.userRows
}

// permission is a permission for a vhost or a topic permission for an exchange. Snapshots share all
// fields but row, so a change replaces the whole permission.
type permission struct {
	permissionKey
	patterns
	row int // derived: index in Table.permissions or Table.topicPermissions
}

type permissionKey struct {
	vhost    vhostID
	user     string
	topic    bool
	exchange string // empty unless topic is set
}

// patterns holds the texts of a permission's patterns. A topic permission has no configure pattern.
type patterns struct{ configure, write, read string }

// grant indexes the permissions of one user in one vhost. Both user.grants and Table.grants list
// it, for as long as it is not empty.
type grant struct {
	permission *permission            // may be nil
	topics     map[string]*permission // by exchange name
}

func (u *user) digest() uint64 {
	h := digest.String(digest.Mix(digest.SeedStoredUser, u.Number), u.Name)
	h = digest.String(digest.String(h, u.Algorithm), u.Hash)
	for _, tag := range u.Tags {
		h = digest.String(h, tag)
	}
	return h
}

func (p *permission) digest() uint64 {
	h := digest.Bools(digest.Mix(digest.SeedPermission, p.vhost.number), p.topic)
	h = digest.String(digest.String(h, p.user), p.exchange)
	return digest.String(digest.String(digest.String(h, p.configure), p.write), p.read)
}

func adoptionDigest(name string, a Adoption) uint64 {
	h := digest.String(digest.Mix(digest.SeedAdoption, a.Number), name)
	return digest.String(digest.String(h, a.Algorithm), a.Hash)
}

// Mix folds the fields that belong to no object into h.
func (t *Table) Mix(h uint64) uint64 {
	return t.defaultLogins.mix(digest.Bools(digest.Mix(h, t.lastUser), t.defaults.NewCluster, t.defaults.UsersCreated))
}

func (t *Table) nextUserNumber() uint64 {
	t.lastUser++
	return t.lastUser
}

// setUser adds a user, or replaces the one with that name and keeps its permissions.
func (t *Table) setUser(info UserInfo) {
	u := &user{UserInfo: info}
	change := Change{User: u.Name, After: &u.UserInfo}
	if before := t.users[u.Name]; before != nil {
		u.grants, u.row, change.Before = before.grants, before.row, &before.UserInfo
		t.userRows.Set(u.row, u)
		t.sum -= before.digest()
	} else {
		u.grants, u.row = make(map[uint64]*grant), t.userRows.Add(u)
	}
	t.users[u.Name] = u
	t.sum += u.digest()
	t.env.Changed(change)
}

// removeUser removes a user and its permissions.
func (t *Table) removeUser(u *user) {
	t.removeUserPermissions(u)
	if moved := t.userRows.Remove(u.row); moved != nil {
		moved.row = u.row
	}
	delete(t.users, u.Name)
	t.env.Changed(Change{User: u.Name, Deleted: true})
	t.sum -= u.digest()
}

func (t *Table) setAdoption(name string, a Adoption) {
	if before, ok := t.adoptions[name]; ok {
		t.sum -= adoptionDigest(name, before)
	}
	t.adoptions[name] = a
	t.sum += adoptionDigest(name, a)
}

func (t *Table) permissionRows(topic bool) *cowlist.List[permission] {
	if topic {
		return &t.topicPermissions
	}
	return &t.permissions
}

// find returns the permission with this key, or nil.
func (t *Table) find(k permissionKey) *permission {
	switch g := t.grants[k.vhost.number][k.user]; {
	case g == nil:
		return nil
	case k.topic:
		return g.topics[k.exchange]
	default:
		return g.permission
	}
}

// setPermission adds p or replaces the permission with the same key. The user must exist.
func (t *Table) setPermission(p *permission) {
	if before := t.find(p.permissionKey); before != nil {
		t.unlinkPermission(before)
	}
	g := t.grants[p.vhost.number][p.user]
	if g == nil {
		g = new(grant)
		if t.grants[p.vhost.number] == nil {
			t.grants[p.vhost.number] = map[string]*grant{}
		}
		t.grants[p.vhost.number][p.user], t.users[p.user].grants[p.vhost.number] = g, g
	}
	switch {
	case !p.topic:
		g.permission = p
	case g.topics == nil:
		g.topics = map[string]*permission{p.exchange: p}
	default:
		g.topics[p.exchange] = p
	}
	p.row = t.permissionRows(p.topic).Add(p)
	t.sum += p.digest()
	t.report(p, false)
}

func (t *Table) removePermission(p *permission) {
	t.unlinkPermission(p)
	t.report(p, true)
}

func (t *Table) report(p *permission, deleted bool) {
	if p.topic {
		t.env.Changed(Change{User: p.user, Deleted: deleted, TopicPermission: new(p.topicInfo())})
	} else {
		t.env.Changed(Change{User: p.user, Deleted: deleted, Permission: new(p.info())})
	}
}

// unlinkPermission is removePermission without a report.
func (t *Table) unlinkPermission(p *permission) {
	g := t.grants[p.vhost.number][p.user]
	if p.topic {
		delete(g.topics, p.exchange)
	} else {
		g.permission = nil
	}
	if g.permission == nil && len(g.topics) == 0 {
		delete(t.grants[p.vhost.number], p.user)
		delete(t.users[p.user].grants, p.vhost.number)
	}
	if moved := t.permissionRows(p.topic).Remove(p.row); moved != nil {
		moved.row = p.row
	}
	t.sum -= p.digest()
}

// The functions below remove permissions in map order. That order affects only the rows, which are
// sorted wherever they are read.

func (t *Table) removeTopicPermissions(g *grant) {
	for _, p := range g.topics {
		t.removePermission(p)
	}
}

func (t *Table) removeGrant(g *grant) {
	t.removeTopicPermissions(g)
	if g.permission != nil {
		t.removePermission(g.permission)
	}
}

func (t *Table) removeUserPermissions(u *user) {
	for _, g := range u.grants {
		t.removeGrant(g)
	}
}

// DeleteVhost removes the permissions in a vhost.
func (t *Table) DeleteVhost(vhost uint64) {
	for _, g := range t.grants[vhost] {
		t.removeGrant(g)
	}
	delete(t.grants, vhost)
}

// Verify recomputes the hash and compares the indexes, for tests.
func (t *Table) Verify() error {
	var sum uint64
	for name, adoption := range t.adoptions {
		sum += adoptionDigest(name, adoption)
	}
	grants, permissions := 0, 0
	for _, u := range t.users {
		sum += u.digest()
		for number, g := range u.grants {
			if _, ok := t.env.VhostName(number); !ok || t.grants[number][u.Name] != g || g.permission == nil && len(g.topics) == 0 {
				return fmt.Errorf("user %s has a stale grant for vhost %d", u.Name, number)
			}
			grants++
			for _, p := range append(slices.Collect(maps.Values(g.topics)), g.permission) {
				if p != nil {
					sum, permissions = sum+p.digest(), permissions+1
				}
			}
		}
	}
	for _, byUser := range t.grants {
		grants -= len(byUser)
	}
	if sum != t.sum || grants != 0 || len(t.users) != t.userRows.Len() || permissions != t.permissions.Len()+t.topicPermissions.Len() {
		return fmt.Errorf("the hash or the indexes of %d users and %d permissions are wrong", len(t.users), permissions)
	}
	return nil
}
