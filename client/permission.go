package client

import (
	"cmp"
	"context"

	"github.com/warrenmq/warren/protocol/native"
)

// A Permission gives a user access to a virtual host. Configure, Write and Read are unanchored
// regular expressions for queue and exchange names: ".*" allows all, and "" none.
type Permission struct {
	Vhost     string // empty for the connection's virtual host
	User      string
	Configure string // declaring and deleting
	Write     string // publishing, and being the destination of a binding
	Read      string // consuming, purging, and being the source of a binding
}

// PutPermission sets or replaces a user's permissions on a virtual host, also for open connections.
// It returns [ErrNotFound] if the user or the virtual host does not exist.
func (c *Connection) PutPermission(ctx context.Context, p Permission) error {
	return c.change(ctx, &call{recent: true}, func(rid uint64) native.Frame {
		return &native.PermissionPut{Head: controlHead(rid), Vhost: cmp.Or(p.Vhost, c.o.vhost), User: p.User,
			Configure: p.Configure, Write: p.Write, Read: p.Read}
	})
}

// DeletePermission removes a user's access to a virtual host, or to the connection's if vhost is
// empty, and ends the user's connections to it. It returns [ErrNotFound] if the user has no
// permissions there.
func (c *Connection) DeletePermission(ctx context.Context, vhost, user string) error {
	return c.change(ctx, &call{recent: true}, func(rid uint64) native.Frame {
		return &native.PermissionDelete{Head: controlHead(rid), Vhost: cmp.Or(vhost, c.o.vhost), User: user}
	})
}

// Permissions lists the permissions, on all virtual hosts, of the users whose name contains filter.
func (c *Connection) Permissions(ctx context.Context, filter string) ([]native.PermissionRow, error) {
	return listRecent[native.PermissionRow](ctx, c, native.ListPermissions, filter)
}

// A TopicPermission restricts the routing keys that a user may use with a topic exchange. Without
// one, all keys are allowed. Write and Read are unanchored regular expressions.
type TopicPermission struct {
	Vhost    string // empty for the connection's virtual host
	User     string
	Exchange string
	Write    string // routing keys of published messages
	Read     string // binding keys
}

// PutTopicPermission sets or replaces a topic permission, also for open connections. It returns
// [ErrNotFound] if the user or the virtual host does not exist.
func (c *Connection) PutTopicPermission(ctx context.Context, p TopicPermission) error {
	return c.change(ctx, &call{recent: true}, func(rid uint64) native.Frame {
		return &native.TopicPermissionPut{Head: controlHead(rid), Vhost: cmp.Or(p.Vhost, c.o.vhost), User: p.User,
			Exchange: p.Exchange, Write: p.Write, Read: p.Read}
	})
}

// DeleteTopicPermission removes a user's topic permission for an exchange, or for all exchanges if
// exchange is empty. An empty vhost means the connection's. It returns [ErrNotFound] if there is no
// such permission.
func (c *Connection) DeleteTopicPermission(ctx context.Context, vhost, user, exchange string) error {
	return c.change(ctx, &call{recent: true}, func(rid uint64) native.Frame {
		return &native.TopicPermissionDelete{Head: controlHead(rid), Vhost: cmp.Or(vhost, c.o.vhost), User: user,
			Exchange: exchange}
	})
}

// TopicPermissions is like [Connection.Permissions] but lists topic permissions.
func (c *Connection) TopicPermissions(ctx context.Context, filter string) ([]native.TopicPermissionRow, error) {
	return listRecent[native.TopicPermissionRow](ctx, c, native.ListTopicPermissions, filter)
}
