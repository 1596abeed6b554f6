package fsm

import (
	"slices"
	"strings"
)

// A command's strings alias its log entry, so the functions in this file clone what they store.

func (s *state) applyPutUser(c *PutUser) Result {
	if r := s.checkPutUser(c); r.Code != OK {
		return r
	}
	var info UserInfo
	before := s.access.users[c.Name]
	if before != nil {
		info = before.UserInfo
	} else {
		info = UserInfo{Number: s.access.nextUserNumber(), Name: strings.Clone(c.Name)}
		s.access.defaults.UsersCreated = true
		s.untieNewUser(c.Name)
	}
	if !c.KeepTags {
		info.Tags = nil
		for _, tag := range c.Tags {
			info.Tags = append(info.Tags, strings.Clone(tag))
		}
	}
	if !c.KeepPassword {
		info.Algorithm, info.Hash = strings.Clone(c.Algorithm), strings.Clone(c.Hash)
	}
	if before == nil || !slices.Equal(info.Tags, before.Tags) ||
		info.Algorithm != before.Algorithm || info.Hash != before.Hash {
		s.setUser(info)
	}
	return Result{Created: before == nil}
}

func (s *state) applyDeleteUser(c *DeleteUser) Result {
	u := s.access.users[c.Name]
	if u == nil {
		return noUser(c.Name)
	}
	s.removeUser(u)
	s.untieDeletedUser(u.Name)
	if _, limited := s.userLimits[u.Name]; limited {
		s.setUserLimits(u.Name, resourceLimits{})
		s.entry.resourcesChanged = true
	}
	return Result{}
}

func (s *state) applyPutPermission(c *PutPermission) Result {
	p, r := s.checkPutPermission(c)
	if r.Code != OK {
		return r
	}
	return s.putPermission(p)
}

func (s *state) applyPutTopicPermission(c *PutTopicPermission) Result {
	p, r := s.checkPutTopicPermission(c)
	if r.Code != OK {
		return r
	}
	return s.putPermission(p)
}

// putPermission stores a permission that checkPermission returned.
func (s *state) putPermission(p *permission) Result {
	before := p.find()
	if before == nil || before.patterns != p.patterns {
		p.user, p.exchange = s.access.users[p.user].Name, strings.Clone(p.exchange)
		p.patterns = patterns{strings.Clone(p.configure), strings.Clone(p.write), strings.Clone(p.read)}
		s.setPermission(p)
	}
	return Result{Created: before == nil}
}

func (s *state) applyDeletePermission(c *DeletePermission) Result {
	v, r := s.vhostForUser(c.Vhost, c.User)
	if r.Code != OK {
		return r
	}
	p := permissionKey{vhost: v, user: c.User}.find()
	if p == nil {
		return refuse(NotFound, "user '%s' has no permissions in vhost '%s'", c.User, v.name)
	}
	s.removePermission(p)
	return Result{}
}

func (s *state) applyDeleteTopicPermission(c *DeleteTopicPermission) Result {
	v, r := s.vhostForUser(c.Vhost, c.User)
	if r.Code != OK {
		return r
	}
	switch g := v.grants[c.User]; {
	case g == nil || len(g.topics) == 0:
		return refuse(NotFound, "user '%s' has no topic permissions in vhost '%s'", c.User, v.name)
	case c.All:
		s.removeTopicPermissions(g)
	case g.topics[c.Exchange] == nil:
		return refuse(NotFound, "user '%s' has no topic permission for exchange %.255q in vhost '%s'",
			c.User, c.Exchange, v.name)
	default:
		s.removePermission(g.topics[c.Exchange])
	}
	return Result{}
}

func (s *state) applyAdoptDefaultUser(c *AdoptDefaultUser) Result {
	if r := s.checkAdoption(c); r.Code != OK || s.access.adoptions[c.Name].Hash != c.Previous {
		return r
	}
	if before := s.access.users[c.Name]; before != nil {
		s.removeUser(before)
	}
	u := UserInfo{Number: s.access.nextUserNumber(), Name: strings.Clone(c.Name),
		Tags: []string{"administrator"}, Algorithm: strings.Clone(c.Algorithm), Hash: strings.Clone(c.Hash)}
	s.setUser(u)
	s.setAdoption(u.Name, Adoption{Number: u.Number, Algorithm: u.Algorithm, Hash: u.Hash})
	for _, v := range s.vhosts {
		s.setPermission(&permission{permissionKey: permissionKey{vhost: v, user: u.Name},
			patterns: patterns{".*", ".*", ".*"}})
	}
	return Result{Created: true}
}

func (s *state) applyMarkNewCluster() {
	if !s.access.defaults.NewCluster {
		s.access.defaults.NewCluster, s.entry.accessChanged = true, true
	}
}
