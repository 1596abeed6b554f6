package access

import (
	"iter"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/command"
)

// Each exported method in this file applies the command of the same name. A command's strings alias
// its log entry, so the methods clone what they store.

func (t *Table) PutUser(c *command.PutUser) command.Result {
	if r := t.checkPutUser(c); r.Code != command.OK {
		return r
	}
	var info UserInfo
	before := t.users[c.Name]
	if before != nil {
		info = before.UserInfo
	} else {
		info = UserInfo{Number: t.nextUserNumber(), Name: strings.Clone(c.Name)}
		t.defaults.UsersCreated = true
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
		t.setUser(info)
	}
	return command.Result{Created: before == nil}
}

func (t *Table) DeleteUser(c *command.DeleteUser) command.Result {
	u := t.users[c.Name]
	if u == nil {
		return noUser(c.Name)
	}
	t.removeUser(u)
	return command.Result{}
}

func (t *Table) PutPermission(c *command.PutPermission, level uint16) command.Result {
	p, r := t.checkPutPermission(c, level)
	if r.Code != command.OK {
		return r
	}
	return t.putPermission(p)
}

func (t *Table) PutTopicPermission(c *command.PutTopicPermission, level uint16) command.Result {
	p, r := t.checkPutTopicPermission(c, level)
	if r.Code != command.OK {
		return r
	}
	return t.putPermission(p)
}

// putPermission stores a permission that checkPermission returned.
func (t *Table) putPermission(p *permission) command.Result {
	before := t.find(p.permissionKey)
	if before == nil || before.patterns != p.patterns {
		p.user, p.exchange = t.users[p.user].Name, strings.Clone(p.exchange)
		p.patterns = patterns{strings.Clone(p.configure), strings.Clone(p.write), strings.Clone(p.read)}
		t.setPermission(p)
	}
	return command.Result{Created: before == nil}
}

func (t *Table) DeletePermission(c *command.DeletePermission) command.Result {
	v, r := t.vhostForUser(c.Vhost, c.User)
	if r.Code != command.OK {
		return r
	}
	p := t.find(permissionKey{vhost: v, user: c.User})
	if p == nil {
		return command.Refuse(command.NotFound, "user '%s' has no permissions in vhost '%s'", c.User, v.name)
	}
	t.removePermission(p)
	return command.Result{}
}

func (t *Table) DeleteTopicPermission(c *command.DeleteTopicPermission) command.Result {
	v, r := t.vhostForUser(c.Vhost, c.User)
	if r.Code != command.OK {
		return r
	}
	switch g := t.grants[v.number][c.User]; {
	case g == nil || len(g.topics) == 0:
		return command.Refuse(command.NotFound, "user '%s' has no topic permissions in vhost '%s'", c.User, v.name)
	case c.All:
		t.removeTopicPermissions(g)
	case g.topics[c.Exchange] == nil:
		return command.Refuse(command.NotFound, "user '%s' has no topic permission for exchange %.255q in vhost '%s'",
			c.User, c.Exchange, v.name)
	default:
		t.removePermission(g.topics[c.Exchange])
	}
	return command.Result{}
}

func (t *Table) AdoptDefaultUser(c *command.AdoptDefaultUser, vhosts iter.Seq[uint64]) command.Result {
	if r := t.checkAdoption(c); r.Code != command.OK || t.adoptions[c.Name].Hash != c.Previous {
		return r
	}
	if before := t.users[c.Name]; before != nil {
		t.removeUser(before)
	}
	u := UserInfo{Number: t.nextUserNumber(), Name: strings.Clone(c.Name),
		Tags: []string{"administrator"}, Algorithm: strings.Clone(c.Algorithm), Hash: strings.Clone(c.Hash)}
	t.setUser(u)
	t.setAdoption(u.Name, Adoption{Number: u.Number, Algorithm: u.Algorithm, Hash: u.Hash})
	for number := range vhosts {
		v, _ := t.vhostForUser(number, u.Name)
		t.setPermission(&permission{permissionKey: permissionKey{vhost: v, user: u.Name},
			patterns: patterns{".*", ".*", ".*"}})
	}
	return command.Result{Created: true}
}

func (t *Table) MarkNewCluster() (changed bool) {
	changed, t.defaults.NewCluster = !t.defaults.NewCluster, true
	return changed
}
