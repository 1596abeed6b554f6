package management

import (
	"cmp"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
)

// grant is a permission or a topic permission, with its JSON form.
type grant struct {
	vhost, user, exchange string
	json                  object
}

// grantSource lists one kind of grant, for the users whose name contains filter.
type grantSource func(c *call, filter string) ([]grant, error)

func (c *call) permissions(filter string) (grants []grant, err error) {
	err = c.withSession("", func(s *broker.Session) error {
		rows, err := s.Permissions(c.ctx, filter)
		for _, p := range rows {
			grants = append(grants, grant{p.Vhost, p.User, "",
				object{"user": p.User, "vhost": p.Vhost, "configure": p.Configure, "write": p.Write, "read": p.Read}})
		}
		return err
	})
	return grants, err
}

func (c *call) topicPermissions(filter string) (grants []grant, err error) {
	err = c.withSession("", func(s *broker.Session) error {
		rows, err := s.TopicPermissions(c.ctx, filter)
		for _, p := range rows {
			grants = append(grants, grant{p.Vhost, p.User, p.Exchange,
				object{"user": p.User, "vhost": p.Vhost, "exchange": p.Exchange, "write": p.Write, "read": p.Read}})
		}
		return err
	})
	return grants, err
}

// where returns the source's grants that satisfy keep.
func (source grantSource) where(c *call, filter string, keep func(*grant) bool) (items []object, err error) {
	grants, err := source(c, filter)
	for i := range grants {
		if keep(&grants[i]) {
			items = append(items, grants[i].json)
		}
	}
	return items, err
}

func (source grantSource) list(c *call, filter string, keep func(*grant) bool) error {
	items, err := source.where(c, filter, keep)
	if err != nil {
		return err
	}
	return c.list(items, "user", "vhost", "exchange")
}

// named returns the grants of the vhost, user and optional exchange in the request path. It fails
// if there are none.
func (source grantSource) named(c *call) ([]object, error) {
	items, err := source.where(c, c.args[1], func(g *grant) bool {
		return g.vhost == c.args[0] && g.user == c.args[1] && (len(c.args) < 3 || g.exchange == c.args[2])
	})
	if len(items) == 0 {
		return nil, cmp.Or[error](err, errNotFound)
	}
	return items, nil
}

func listAll(source grantSource) handler {
	return func(c *call) error { return source.list(c, "", func(*grant) bool { return true }) }
}

func listOfUser(source grantSource) handler {
	return func(c *call) error {
		if _, err := c.lookupUser(c.args[0]); err != nil {
			return err
		}
		return source.list(c, c.args[0], func(g *grant) bool { return g.user == c.args[0] })
	}
}

func listOfVhost(source grantSource) handler {
	return func(c *call) error {
		if _, err := c.lookupVhost(c.args[0]); err != nil {
			return err
		}
		return source.list(c, "", func(g *grant) bool { return g.vhost == c.args[0] })
	}
}

func (c *call) permission() error {
	items, err := grantSource((*call).permissions).named(c)
	if err != nil {
		return err
	}
	return c.one(items[0])
}

// topicPermission responds with a list even for one exchange, as RabbitMQ does.
func (c *call) topicPermission() error {
	items, err := grantSource((*call).topicPermissions).named(c)
	if err != nil {
		return err
	}
	return c.list(items, "user", "vhost", "exchange")
}

// requiredTexts returns the values of string fields that the body must have.
func (c *call) requiredTexts(names ...string) ([]string, error) {
	b, err := c.body()
	if err != nil {
		return nil, err
	}
	values := make([]string, len(names))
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
		return c.put(!created)
	})
}

func (c *call) putPermission() error {
	v, err := c.requiredTexts("configure", "write", "read")
	if err != nil {
		return err
	}
	p := fsm.PermissionInfo{Vhost: c.args[0], User: c.args[1], Configure: v[0], Write: v[1], Read: v[2]}
	return c.putGrant(func(s *broker.Session) (bool, error) { return s.PutPermission(c.ctx, p) })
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
	return c.change(func(s *broker.Session) error { return s.DeletePermission(c.ctx, c.args[0], c.args[1]) })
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
