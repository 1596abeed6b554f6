package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/base/pattern"
	"github.com/warrenmq/warren/fsm/internal/command"
)

// checkAccessCommand returns the refusal that a command which adds a user or a permission would
// get, unless that is NotFound: a default user exists only once the broker has adopted it, which it
// does after this check. The result is OK for all other commands.
func (s *state) checkAccessCommand(c Command) (r Result) {
	switch c := c.(type) {
	case PutUser:
		r = s.checkPutUser(&c)
	case *PutUser:
		r = s.checkPutUser(c)
	case PutPermission:
		_, r = s.checkPutPermission(&c)
	case *PutPermission:
		_, r = s.checkPutPermission(c)
	case PutTopicPermission:
		_, r = s.checkPutTopicPermission(&c)
	case *PutTopicPermission:
		_, r = s.checkPutTopicPermission(c)
	case AdoptDefaultUser:
		r = s.checkAdoption(&c)
	case *AdoptDefaultUser:
		r = s.checkAdoption(c)
	}
	if r.Code == NotFound {
		return Result{}
	}
	return r
}

func (s *state) checkPutUser(c *PutUser) Result {
	if r := command.CheckLabel("user name", c.Name); r.Code != OK {
		return r
	}
	if r := command.CheckTags(c.Tags); r.Code != OK && !c.KeepTags {
		return r
	}
	if r := checkPassword(c.Algorithm, c.Hash); r.Code != OK && !c.KeepPassword {
		return r
	}
	if s.access.users[c.Name] == nil && len(s.access.users) >= MaxUsers {
		return refuse(PreconditionFailed, "cannot create user '%s': the cluster has reached the "+
			"limit of %d users; delete one first", c.Name, MaxUsers)
	}
	return Result{}
}

func (s *state) checkAdoption(c *AdoptDefaultUser) Result {
	if r := command.CheckLabel("user name", c.Name); r.Code != OK {
		return r
	}
	if r := checkPassword(c.Algorithm, c.Hash); r.Code != OK {
		return r
	}
	if c.Hash == "" { // an empty record could not be told from no record
		return refuse(PreconditionFailed,
			"cannot store default user '%s' without a password: set --default-password", c.Name)
	}
	if _, ok := s.access.adoptions[c.Name]; !ok && len(s.access.adoptions) >= MaxAdoptions {
		return refuse(PreconditionFailed, "cannot store default user '%s': the cluster has reached "+
			"the limit of %d default user names; set --default-user to an earlier one", c.Name, MaxAdoptions)
	}
	return Result{}
}

func (s *state) checkPutPermission(c *PutPermission) (*permission, Result) {
	return s.checkPermission(c.Vhost, permissionKey{user: c.User}, patterns{c.Configure, c.Write, c.Read})
}

func (s *state) checkPutTopicPermission(c *PutTopicPermission) (*permission, Result) {
	key := permissionKey{user: c.User, topic: true, exchange: c.Exchange}
	return s.checkPermission(c.Vhost, key, patterns{write: c.Write, read: c.Read})
}

// checkPermission returns the permission that a command would store, with the vhost added to its
// key, or a refusal.
func (s *state) checkPermission(vhost uint64, key permissionKey, p patterns) (*permission, Result) {
	if r := command.CheckNames(nil, key.exchange); r.Code != OK {
		return nil, r
	}
	if r := p.check(s.patterns, s.featureLevel); r.Code != OK {
		return nil, r
	}
	var r Result
	if key.vhost, r = s.vhostForUser(vhost, key.user); r.Code != OK {
		return nil, r
	}
	kind, limit := "permissions", MaxPermissions
	if key.topic {
		kind, limit = "topic permissions", MaxTopicPermissions
	}
	if key.find() == nil && s.access.permissionRows(key.topic).Len() >= limit {
		return nil, refuse(PreconditionFailed, "cannot set %s for user '%s': the cluster has reached "+
			"the limit of %d %[1]s; delete some first", kind, key.user, limit)
	}
	return &permission{permissionKey: key, patterns: p}, Result{}
}

func (p patterns) check(cache *pattern.Cache, level uint16) Result {
	for _, f := range [...]struct{ name, text string }{
		{"configure", p.configure}, {"write", p.write}, {"read", p.read},
	} {
		if _, err := compileAtLevel(cache, f.text, level); err != nil {
			return refuse(PreconditionFailed, "invalid %s pattern: %v", f.name, err)
		}
	}
	return Result{}
}

// vhostForUser returns a vhost, or a refusal unless both the vhost and the user exist.
func (s *state) vhostForUser(vhost uint64, user string) (*vhost, Result) {
	v := s.vhosts[vhost]
	if v == nil {
		return nil, command.NoVhost(vhost)
	}
	if s.access.users[user] == nil {
		return nil, noUser(user)
	}
	return v, Result{}
}

// noUser repeats the name only if it is valid, and therefore short and printable.
func noUser(name string) Result {
	if problem := command.TextProblem(name, MaxNameBytes); problem != "" {
		return refuse(NotFound, "no such user: the name %s", problem)
	}
	return refuse(NotFound, "no user '%s'", name)
}

func checkPassword(algorithm, hash string) Result {
	if problem := command.TextProblem(algorithm, MaxNameBytes); problem != "" {
		return refuse(PreconditionFailed, "the hashing algorithm %s", problem)
	}
	if problem := command.TextProblem(hash, MaxHashBytes); problem != "" {
		return refuse(PreconditionFailed, "the password hash %s", problem)
	}
	return Result{}
}
