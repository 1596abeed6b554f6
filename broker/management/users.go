package management

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/password"
	"github.com/warrenmq/warren/fsm"
)

// maxBulkDelete limits the users in one request. Each deletion is a log entry of its own.
const maxBulkDelete = 1000

func (c *call) whoami() error {
	return c.ok(object{"name": c.user.Name, "tags": tagList(c.user.Tags)})
}

// tagList returns tags as a list that is never encoded as null.
func tagList(tags []string) []string { return append([]string{}, tags...) }

func (c *call) userObject(u *broker.UserRow) object {
	o := object{"name": u.Name, "tags": tagList(u.Tags),
		"password_hash": u.Hash, "hashing_algorithm": cmp.Or(u.Algorithm, password.SHA256),
		"limits": limitValues(c.inspection.UserLimits(u.Name))}
	if warnings := diagnosis.TagWarnings(u.Tags); len(warnings) > 0 {
		o["warnings"] = warnings
	}
	return o
}

// usersExcept responds with all users but the named ones.
func (c *call) usersExcept(omitted map[string]bool) error {
	rows, err := inSession(c, func(s *broker.Session) ([]broker.UserRow, error) { return s.Users(c.ctx, "") })
	if err != nil {
		return err
	}
	l := objectList(slices.DeleteFunc(rows, func(u broker.UserRow) bool { return omitted[u.Name] }), c.userObject, "tags")
	l.name = func(u *broker.UserRow) string { return u.Name }
	return l.respond(c)
}

// inSession returns what read finds in a session without a vhost, which is closed before the
// response begins.
func inSession[T any](c *call, read func(*broker.Session) (T, error)) (found T, err error) {
	err = c.withSession("", func(s *broker.Session) error {
		found, err = read(s)
		return err
	})
	return found, err
}

// existing passes on the result of a lookup, with errNotFound for a missing object.
func existing[T any](value T, found bool, err error) (T, error) {
	if err == nil && !found {
		err = errNotFound
	}
	return value, err
}

func (c *call) users() error { return c.usersExcept(nil) }

func (c *call) usersWithoutPermissions() error {
	permissions, err := c.permissions(func(_, _ string) bool { return true })
	if err != nil {
		return err
	}
	permitted := map[string]bool{}
	for _, p := range permissions {
		permitted[p.User] = true
	}
	return c.usersExcept(permitted)
}

func (c *call) lookupUser(name string) (object, error) {
	u, err := inSession(c, func(s *broker.Session) (broker.UserRow, error) { return existing(s.User(c.ctx, name)) })
	if err != nil {
		return nil, err
	}
	return c.userObject(&u), nil
}

func (c *call) getUser() error {
	o, err := c.lookupUser(c.args[0])
	if err != nil {
		return err
	}
	return c.one(o)
}

// putUser creates or replaces a user. As in RabbitMQ, a request without a password clears it, and
// limits that the request does not name stay.
func (c *call) putUser() error {
	b, err := c.body()
	if err != nil {
		return err
	}
	u := broker.UserChange{Name: c.args[0]}
	if u.Tags, err = b.userTags(); err != nil {
		return err
	}
	if err := b.credentials(&u); err != nil {
		return err
	}
	// GET shows no hash for the default user, so sending that object back must not lock it out.
	u.KeepPassword = b["password"] == nil && u.Hash == "" && c.inspection.IsDefaultUserName(u.Name)
	limits, err := b.userLimits(u.Name)
	if err != nil {
		return err
	}
	permissions, err := c.initialPermissions(b, u.Name)
	if err != nil {
		return err
	}
	current := maps.Collect(c.inspection.UserLimits(u.Name).All)
	return c.withSession("", func(s *broker.Session) error {
		created, err := s.PutUser(c.ctx, u)
		if err != nil {
			return err
		}
		for _, limit := range limits {
			if value, set := current[limit.Name]; set && value == limit.Value {
				continue
			}
			if err := s.PutLimit(c.ctx, limit); err != nil {
				return err
			}
		}
		for _, p := range permissions {
			if !created { // as in RabbitMQ
				c.warn("the key permissions is ignored, because the user exists")
				break
			}
			if _, err := s.PutPermission(c.ctx, p); err != nil {
				return err
			}
		}
		c.warn(diagnosis.TagWarnings(u.Tags)...)
		c.warnOfShovels(u.Name)
		return c.put(!created)
	})
}

// userTags is like tags, but also accepts the flag "administrator" of older clients.
func (b body) userTags() ([]string, error) {
	if b["tags"] != nil || b["administrator"] == nil {
		return b.tags()
	}
	if is, err := b.flag("administrator"); !is {
		return nil, err
	}
	return []string{auth.AdministratorTag}, nil
}

// tags returns the required field "tags", which is a list or a comma-separated string.
func (b body) tags() (tags []string, err error) {
	if b["tags"] == nil {
		return nil, badRequest("tags_not_present")
	}
	given, ok := stringList(b["tags"])
	if text, isText := b["tags"].(string); isText {
		given = []string{text}
	} else if !ok {
		return nil, badRequest("tags must be a list of strings or a comma-separated string")
	}
	for tag := range strings.SplitSeq(strings.Join(given, ","), ",") {
		if tag = strings.TrimSpace(tag); tag != "" {
			tags = append(tags, tag)
		}
	}
	return tags, nil
}

// stringList converts a JSON array of strings. ok is false for any other value.
func stringList(value any) (list []string, ok bool) {
	items, ok := value.([]any)
	for _, item := range items {
		text, ok := item.(string)
		if !ok {
			return nil, false
		}
		list = append(list, text)
	}
	return list, ok
}

// credentials copies the password or its hash to u. Its errors never quote a value.
func (b body) credentials(u *broker.UserChange) error {
	for _, field := range []struct {
		name string
		to   *string
	}{{"password", &u.Password}, {"password_hash", &u.Hash}, {"hashing_algorithm", &u.Algorithm}} {
		var ok bool
		if *field.to, ok = b[field.name].(string); !ok && b[field.name] != nil {
			return badRequest("%s must be a string", field.name)
		}
	}
	if b["password"] != nil || b["password_hash"] != nil {
		return nil
	}
	for _, name := range []string{"password", "password_hash"} {
		if _, given := b[name]; given { // probably an unset variable, which would clear the password
			return badRequest("%s is null: give it a value or leave it out", name)
		}
	}
	for _, key := range putUserOptions.unknownKeys(b) {
		if passwordKey.MatchString(key) && !isZero(b[key]) && b[key] != "false" {
			return badRequest("unknown key %.60q in a body that clears the password; write password or password_hash", key)
		}
	}
	return nil
}

var passwordKey = regexp.MustCompile(`(?i)pass|pw|hash|secret|credential`)

var userLimitNames = []string{"max-connections", "max-channels", "max-publish-rate"}

// userLimits returns the commands for the field "limits". It validates them, so that a request with
// a bad limit does not change the user either.
func (b body) userLimits(user string) (limits []fsm.PutLimit, err error) {
	if list, ok := b["limits"].([]any); b["limits"] == nil || ok && len(list) == 0 {
		return nil, nil // some languages encode an empty object as []
	}
	values, ok := b["limits"].(map[string]any)
	if !ok {
		return nil, badRequest("limits must be an object")
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if !slices.Contains(userLimitNames, name) {
			return nil, badRequest("unknown limit %.60q; a user has %s", name, strings.Join(userLimitNames, ", "))
		}
		value, err := body(values).integer(name)
		switch {
		case err != nil || values[name] == nil:
			return nil, badRequest("the limit %s must be an integer; -1 removes it", name)
		case name == "max-publish-rate" && value == 0:
			return nil, badRequest("max-publish-rate must be at least 1 message per second; -1 allows any rate")
		}
		limits = append(limits, fsm.PutLimit{User: user, Name: name, Value: value})
	}
	return limits, nil
}

func (c *call) deleteUser() error {
	return c.change(func(s *broker.Session) error { return c.removeUser(s, c.args[0]) })
}

func (c *call) removeUser(s *broker.Session, name string) error {
	err := s.DeleteUser(c.ctx, name)
	if err == nil {
		c.warnIfAnonymousRemains(name)
		c.warnOfShovels(name)
	}
	return err
}

// deleteUsers deletes the listed users one by one, and skips those that do not exist.
func (c *call) deleteUsers() error {
	b, err := c.body()
	if err != nil {
		return err
	}
	names, ok := stringList(b["users"])
	switch {
	case !ok:
		return badRequest("users must be a list of user names")
	case len(names) > maxBulkDelete:
		return badRequest("a request may delete at most %d users, not %d; split the list", maxBulkDelete, len(names))
	}
	// Delete the requesting user last, since it then loses the right to delete the others.
	if self := c.user.Name; slices.Contains(names, self) {
		names = append(slices.DeleteFunc(names, func(name string) bool { return name == self }), self)
	}
	return c.change(func(s *broker.Session) error {
		for _, name := range names {
			if err := c.removeUser(s, name); isNotFound(err) {
				c.warn("there is no user " + name)
			} else if err != nil {
				return err
			}
		}
		return nil
	})
}

func isNotFound(err error) bool { return err != nil && broker.AsError(err).Code == fsm.NotFound }
