package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/base/cowlist"
	"github.com/warrenmq/warren/fsm/internal/base/digest"
)

// accessState holds the users and their permissions. It is empty below feature level 2.
type accessState struct {
	lastUser  uint64 // last number assigned to a user; independent of state.lastNumber
	defaults  AccessDefaults
	adoptions map[string]Adoption // by user name

	users            map[string]*user
	userRows         cowlist.List[user]
	permissions      cowlist.List[permission]
	topicPermissions cowlist.List[permission]
}

// user is a stored user. Snapshots share UserInfo, so a change replaces the whole user.
type user struct {
	UserInfo

	// Derived fields.
	grants map[uint64]*grant // by vhost number
	row    int               // index in accessState.userRows
}

// permission is a permission for a vhost or a topic permission for an exchange. Snapshots share all
// fields but row, so a change replaces the whole permission.
type permission struct {
	permissionKey
	patterns
	row int // derived: index in accessState.permissions or accessState.topicPermissions
}

type permissionKey struct {
	vhost    *vhost
	user     string
	topic    bool
	exchange string // empty unless topic is set
}

// patterns holds the texts of a permission's patterns. A topic permission has no configure pattern.
type patterns struct{ configure, write, read string }

// grant indexes the permissions of one user in one vhost. Both user.grants and vhost.grants list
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

// mix folds the fields that belong to no object into h.
func (a *accessState) mix(h uint64) uint64 {
	return digest.Bools(digest.Mix(h, a.lastUser), a.defaults.NewCluster, a.defaults.UsersCreated)
}

func (a *accessState) nextUserNumber() uint64 {
	a.lastUser++
	return a.lastUser
}

// setUser adds a user, or replaces the one with that name and keeps its permissions.
func (s *state) setUser(info UserInfo) {
	a, u := &s.access, &user{UserInfo: info}
	s.recordUser(a.users[u.Name], u)
	if before := a.users[u.Name]; before != nil {
		u.grants, u.row = before.grants, before.row
		a.userRows.Set(u.row, u)
		s.sum -= before.digest()
	} else {
		u.grants, u.row = make(map[uint64]*grant), a.userRows.Add(u)
	}
	a.users[u.Name] = u
	s.sum += u.digest()
	s.entry.userChanged(u.Name)
}

// removeUser removes a user and its permissions, but not its limits.
func (s *state) removeUser(u *user) {
	s.removeUserPermissions(u)
	if moved := s.access.userRows.Remove(u.row); moved != nil {
		moved.row = u.row
	}
	delete(s.access.users, u.Name)
	s.record(EventUserDeleted, "", u.Name)
	s.sum -= u.digest()
	s.entry.userChanged(u.Name)
}

func (s *state) setAdoption(name string, a Adoption) {
	if before, ok := s.access.adoptions[name]; ok {
		s.sum -= adoptionDigest(name, before)
	}
	s.access.adoptions[name] = a
	s.sum += adoptionDigest(name, a)
	s.entry.userChanged(name)
}

func (a *accessState) permissionRows(topic bool) *cowlist.List[permission] {
	if topic {
		return &a.topicPermissions
	}
	return &a.permissions
}

// find returns the permission with this key, or nil.
func (k permissionKey) find() *permission {
	switch g := k.vhost.grants[k.user]; {
	case g == nil:
		return nil
	case k.topic:
		return g.topics[k.exchange]
	default:
		return g.permission
	}
}

// setPermission adds p or replaces the permission with the same key. The user must exist.
func (s *state) setPermission(p *permission) {
	if before := p.find(); before != nil {
		s.unlinkPermission(before)
	}
	g := p.vhost.grants[p.user]
	if g == nil {
		g = new(grant)
		p.vhost.grants[p.user], s.access.users[p.user].grants[p.vhost.number] = g, g
	}
	switch {
	case !p.topic:
		g.permission = p
	case g.topics == nil:
		g.topics = map[string]*permission{p.exchange: p}
	default:
		g.topics[p.exchange] = p
	}
	p.row = s.access.permissionRows(p.topic).Add(p)
	s.sum += p.digest()
	s.recordPermission(EventPermissionCreated, EventTopicPermissionCreated, p)
	s.entry.userChanged(p.user)
}

func (s *state) removePermission(p *permission) {
	s.unlinkPermission(p)
	s.recordPermission(EventPermissionDeleted, EventTopicPermissionDeleted, p)
}

// unlinkPermission is removePermission without an event.
func (s *state) unlinkPermission(p *permission) {
	g := p.vhost.grants[p.user]
	if p.topic {
		delete(g.topics, p.exchange)
	} else {
		g.permission = nil
	}
	if g.permission == nil && len(g.topics) == 0 {
		delete(p.vhost.grants, p.user)
		delete(s.access.users[p.user].grants, p.vhost.number)
	}
	if moved := s.access.permissionRows(p.topic).Remove(p.row); moved != nil {
		moved.row = p.row
	}
	s.sum -= p.digest()
	s.entry.userChanged(p.user)
}

// The functions below remove permissions in map order. That order affects only the rows, which are
// sorted wherever they are read.

func (s *state) removeTopicPermissions(g *grant) {
	for _, p := range g.topics {
		s.removePermission(p)
	}
}

func (s *state) removeGrant(g *grant) {
	s.removeTopicPermissions(g)
	if g.permission != nil {
		s.removePermission(g.permission)
	}
}

func (s *state) removeUserPermissions(u *user) {
	for _, g := range u.grants {
		s.removeGrant(g)
	}
}

func (s *state) removeVhostPermissions(v *vhost) {
	for _, g := range v.grants {
		s.removeGrant(g)
	}
}
