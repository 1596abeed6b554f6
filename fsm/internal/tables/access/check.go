package access

import (
	"github.com/warrenmq/warren/fsm/internal/base/pattern"
	"github.com/warrenmq/warren/fsm/internal/command"
)

// Check returns the refusal that a command which adds a user or a permission would get, unless that
// is NotFound: a default user exists only once the broker has adopted it, which it does after this
// check. The result is OK for all other commands.
func (t *Table) Check(c command.Command, level uint16) (r command.Result) {
	switch c := c.(type) {
	case command.PutUser:
		r = t.checkPutUser(&c)
	case *command.PutUser:
		r = t.checkPutUser(c)
	case command.PutPermission:
		_, r = t.checkPutPermission(&c, level)
	case *command.PutPermission:
		_, r = t.checkPutPermission(c, level)
	case command.PutTopicPermission:
		_, r = t.checkPutTopicPermission(&c, level)
	case *command.PutTopicPermission:
		_, r = t.checkPutTopicPermission(c, level)
	case command.AdoptDefaultUser:
		r = t.checkAdoption(&c)
	case *command.AdoptDefaultUser:
		r = t.checkAdoption(c)
	}
	if r.Code == command.NotFound {
		return command.Result{}
	}
	return r
}

func (t *Table) checkPutUser(c *command.PutUser) command.Result {
	if r := command.CheckLabel("user name", c.Name); r.Code != command.OK {
		return r
	}
	if r := command.CheckTags(c.Tags); r.Code != command.OK && !c.KeepTags {
		return r
	}
	if r := checkPassword(c.Algorithm, c.Hash); r.Code != command.OK && !c.KeepPassword {
		return r
	}
	if limit := t.env.Scale.Apply(command.MaxUsers); t.users[c.Name] == nil && uint64(len(t.users)) >= limit {
		return command.Invalid("cannot create user '%s': the cluster has reached the "+
			"limit of %d users; delete one first", c.Name, limit)
	}
	return command.Result{}
}

func checkDefaultUser(name, algorithm, hash string) command.Result {
	if r := command.CheckLabel("user name", name); r.Code != command.OK {
		return r
	}
	if hash == "" { // an empty record could not be told from no record
		return command.Invalid("cannot store default user '%s' without a password: set --default-password", name)
	}
	return checkPassword(algorithm, hash)
}

func (t *Table) checkAdoption(c *command.AdoptDefaultUser) command.Result {
	if r := checkDefaultUser(c.Name, c.Algorithm, c.Hash); r.Code != command.OK {
		return r
	}
	if _, ok := t.adoptions[c.Name]; !ok && len(t.adoptions) >= command.MaxAdoptions {
		return command.Invalid("cannot store default user '%s': the cluster has reached "+
			"the limit of %d default user names; set --default-user to an earlier one", c.Name, command.MaxAdoptions)
	}
	return command.Result{}
}

func (t *Table) checkPutPermission(c *command.PutPermission, level uint16) (*permission, command.Result) {
	return t.checkPermission(c.Vhost, permissionKey{user: c.User}, patterns{c.Configure, c.Write, c.Read}, level)
}

func (t *Table) checkPutTopicPermission(c *command.PutTopicPermission, level uint16) (*permission, command.Result) {
	key := permissionKey{user: c.User, topic: true, exchange: c.Exchange}
	return t.checkPermission(c.Vhost, key, patterns{write: c.Write, read: c.Read}, level)
}

// checkPermission returns the permission that a command would store, with the vhost added to its
// key, or a refusal.
func (t *Table) checkPermission(vhost uint64, key permissionKey, p patterns, level uint16) (*permission, command.Result) {
	if r := command.CheckNames(nil, key.exchange); r.Code != command.OK {
		return nil, r
	}
	if r := p.check(t.env.Patterns, level); r.Code != command.OK {
		return nil, r
	}
	var r command.Result
	if key.vhost, r = t.vhostForUser(vhost, key.user); r.Code != command.OK {
		return nil, r
	}
	kind, limit := "permissions", t.env.Scale.Apply(command.MaxPermissions)
	if key.topic {
		kind, limit = "topic permissions", t.env.Scale.Apply(command.MaxTopicPermissions)
	}
	if t.find(key) == nil && uint64(t.permissionRows(key.topic).Len()) >= limit {
		return nil, command.Invalid("cannot set %s for user '%s': the cluster has reached "+
			"the limit of %d %[1]s; delete some first", kind, key.user, limit)
	}
	return &permission{permissionKey: key, patterns: p}, command.Result{}
}

func (p patterns) check(cache *pattern.Cache, level uint16) command.Result {
	for _, f := range [...]struct{ name, text string }{
		{"configure", p.configure}, {"write", p.write}, {"read", p.read},
	} {
		if _, err := cache.CompileAt(f.text, level); err != nil {
			return command.Invalid("invalid %s pattern: %v", f.name, err)
		}
	}
	return command.Result{}
}

// vhostForUser returns a vhost, or a refusal unless both the vhost and the user exist.
func (t *Table) vhostForUser(vhost uint64, user string) (vhostID, command.Result) {
	name, ok := t.env.VhostName(vhost)
	if !ok {
		return vhostID{}, command.NoVhost(vhost)
	}
	if t.users[user] == nil {
		return vhostID{}, noUser(user)
	}
	return vhostID{vhost, name}, command.Result{}
}

// noUser repeats the name only if it is valid, and therefore short and printable.
func noUser(name string) command.Result {
	if problem := command.TextProblem(name, command.MaxNameBytes); problem != "" {
		return command.Refuse(command.NotFound, "no such user: the name %s", problem)
	}
	return command.Refuse(command.NotFound, "no user '%s'", name)
}

func checkPassword(algorithm, hash string) command.Result {
	if problem := command.TextProblem(algorithm, command.MaxNameBytes); problem != "" {
		return command.Invalid("the hashing algorithm %s", problem)
	}
	if problem := command.TextProblem(hash, command.MaxHashBytes); problem != "" {
		return command.Invalid("the password hash %s", problem)
	}
	return command.Result{}
}
