package management

import (
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
)

// grant is a permission or a topic permission.
type grant struct {
	fsm.PermissionInfo
	exchange string // set for a topic permission, which has no Configure
	topic    bool
}

func (g *grant) object() object {
	o := object{"user": g.User, "vhost": g.Vhost, "write": g.Write, "read": g.Read}
	if g.topic {
		o["exchange"] = g.exchange
	} else {
		o["configure"] = g.Configure
	}
	return o
}

// grantSource lists the grants of one kind that keep selects.
type grantSource func(c *call, keep fsm.GrantFilter) ([]grant, error)

func (c *call) permissions(keep fsm.GrantFilter) ([]grant, error) {
	return inSession(c, func(s *broker.Session) ([]grant, error) {
		rows, err := s.PermissionsWhere(c.ctx, keep)
		grants := make([]grant, len(rows))
		for i, p := range rows {
			grants[i].PermissionInfo = p
		}
		return grants, err
	})
}

func (c *call) topicPermissions(keep fsm.GrantFilter) ([]grant, error) {
	return inSession(c, func(s *broker.Session) ([]grant, error) {
		rows, err := s.TopicPermissionsWhere(c.ctx, keep)
		grants := make([]grant, len(rows))
		for i, p := range rows {
			grants[i] = grant{fsm.PermissionInfo{Vhost: p.Vhost, User: p.User, Write: p.Write, Read: p.Read}, p.Exchange, true}
		}
		return grants, err
	})
}

func (c *call) grantList(grants []grant, err error) error {
	if err != nil {
		return err
	}
	return objectList(grants, (*grant).object, "user", "vhost", "exchange").respond(c)
}

func listAll(source grantSource) handler {
	return func(c *call) error { return c.grantList(source(c, func(_, _ string) bool { return true })) }
}

func listOfUser(source grantSource) handler {
	return func(c *call) error {
		if _, err := c.lookupUser(c.args[0]); err != nil {
			return err
		}
		return c.grantList(source(c, func(_, user string) bool { return user == c.args[0] }))
	}
}

func listOfVhost(source grantSource) handler {
	return func(c *call) error {
		if _, err := c.lookupVhost(c.args[0]); err != nil {
			return err
		}
		return c.grantList(source(c, func(vhost, _ string) bool { return vhost == c.args[0] }))
	}
}

func (c *call) permission() error {
	p, err := inSession(c, func(s *broker.Session) (fsm.PermissionInfo, error) {
		return existing(s.Permission(c.ctx, c.args[0], c.args[1]))
	})
	if err != nil {
		return err
	}
	return c.one((&grant{PermissionInfo: p}).object())
}

// topicPermission responds with a list even for one exchange, as RabbitMQ does.
func (c *call) topicPermission() error {
	grants, err := c.topicPermissions(func(vhost, user string) bool { return vhost == c.args[0] && user == c.args[1] })
	grants = slices.DeleteFunc(grants, func(g grant) bool { return len(c.args) > 2 && g.exchange != c.args[2] })
	return c.grantList(existing(grants, len(grants) > 0, err))
}

// requiredTexts returns the values of string fields that the body must have.
func (c *call) requiredTexts(names ...string) ([]string, error) {
	b, err := c.body()
	if err != nil {
		return nil, err
	}
	return b.requiredTexts(names...)
}

func (b body) requiredTexts(names ...string) (values []string, err error) {
	values = make([]string, len(names))
	for i, name := range names {
		if b[name] == nil {
			return nil, badRequest("key missing: %s", name)
		}
		if values[i], err = b.text(name, ""); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// putGrant stores a grant and responds. RabbitMQ reports a missing user or vhost with status 400.
func (c *call) putGrant(store func(*broker.Session) (created bool, err error)) error {
	return c.withSession("", func(s *broker.Session) error {
		created, err := store(s)
		switch {
		case isNotFound(err):
			return badRequest("vhost_or_user_not_found")
		case err != nil:
			return err
		}
		c.warnOfShovels(c.args[1])
		return c.put(!created)
	})
}

func (c *call) putPermission() error {
	v, err := c.requiredTexts("configure", "write", "read")
	if err != nil {
		return err
	}
	if !isZero(c.parsed["exchange"]) { // ignoring it would grant access to every exchange
		return badRequest(`unknown key "exchange" in the body; use topic-permissions to restrict an exchange`)
	}
	p := fsm.PermissionInfo{Vhost: c.args[0], User: c.args[1], Configure: v[0], Write: v[1], Read: v[2]}
	return c.putGrant(func(s *broker.Session) (bool, error) { return s.PutPermission(c.ctx, p) })
}

// initialPermissions returns the permissions, by vhost, in the body of a new user.
func (c *call) initialPermissions(b body, user string) (list []fsm.PermissionInfo, err error) {
	byVhost, err := b.nested("permissions")
	if err != nil {
		return nil, err
	}
	for _, vhost := range slices.Sorted(maps.Keys(byVhost)) {
		if _, exists := c.inspection.Vhost(vhost); !exists {
			return nil, badRequest("permissions: there is no vhost %.60q", vhost)
		}
		fields, _ := byVhost[vhost].(map[string]any)
		v, err := body(fields).requiredTexts("configure", "write", "read")
		if err != nil {
			return nil, err
		}
		for _, text := range v {
			if _, err := fsm.CompilePattern(text); err != nil {
				return nil, badRequest("permissions: %v", err)
			}
		}
		list = append(list, fsm.PermissionInfo{Vhost: vhost, User: user, Configure: v[0], Write: v[1], Read: v[2]})
	}
	return list, nil
}

func (c *call) putTopicPermission() error {
	v, err := c.requiredTexts("exchange", "write", "read")
	if err != nil {
		return err
	}
	p := fsm.TopicPermissionInfo{Vhost: c.args[0], User: c.args[1], Exchange: v[0], Write: v[1], Read: v[2]}
	return c.putGrant(func(s *broker.Session) (bool, error) { return s.PutTopicPermission(c.ctx, p) })
}

func (c *call) deletePermission() error {
	return c.change(func(s *broker.Session) error {
		err := s.DeletePermission(c.ctx, c.args[0], c.args[1])
		if err == nil {
			c.warnOfShovels(c.args[1])
		}
		return err
	})
}

func (c *call) deleteTopicPermissions() error {
	return c.change(func(s *broker.Session) error {
		return s.DeleteTopicPermission(c.ctx, c.args[0], c.args[1], "")
	})
}

func (c *call) deleteTopicPermission() error {
	if c.args[2] == "" { // the broker would take that for all exchanges
		return badRequest("the exchange name must not be empty")
	}
	return c.change(func(s *broker.Session) error {
		return s.DeleteTopicPermission(c.ctx, c.args[0], c.args[1], c.args[2])
	})
}
