package client

import (
	"context"

	"github.com/warrenmq/warren/protocol/native"
)

// Limit is a resource limit on the connection's virtual host or, if User is set, on that user
// across all virtual hosts.
type Limit struct {
	User  string // empty for a limit on the virtual host
	Name  string // such as max-connections or max-stored-bytes; docs/reference/limits.md lists them
	Value int64  // the maximum; in messages per second for max-publish-rate
}

// PutLimit sets or replaces a limit. Connections, queues and messages that already exceed it are
// kept. A negative value removes the limit.
func (c *Connection) PutLimit(ctx context.Context, l Limit) error {
	return c.change(ctx, &call{}, func(rid uint64) native.Frame {
		return &native.LimitPut{Head: native.Head{RID: rid, Channel: controlChannel}, User: l.User, Name: l.Name, Value: l.Value}
	})
}

// DeleteLimit removes the named limit from the connection's virtual host or, if user is not empty,
// from that user. It is not an error if the limit is not set.
func (c *Connection) DeleteLimit(ctx context.Context, user, name string) error {
	return c.PutLimit(ctx, Limit{User: user, Name: name, Value: -1})
}

// Limits lists the limits of all vhosts and users whose name contains filter.
func (c *Connection) Limits(ctx context.Context, filter string) ([]native.LimitRow, error) {
	return list[native.LimitRow](ctx, c, native.ListLimits, filter)
}
