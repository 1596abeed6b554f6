package client

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/protocol/native"
)

// ClusterStatus returns the leader's view of the cluster: its members, their roles and their
// progress. It blocks while there is no leader; [StatusOf] does not.
func (c *Connection) ClusterStatus(ctx context.Context) (native.ClusterStatus, error) {
	var ok native.ClusterStatusOK
	err := c.do(ctx, &call{response: &ok}, func(rid uint64) native.Frame {
		return &native.ClusterStatusRequest{Head: native.Head{RID: rid, Channel: controlChannel}}
	})
	return ok.ClusterStatus, err
}

// StatusOf returns one node's view of its cluster, even if there is no leader. server is the node's
// native address as host:port. StatusOf makes a single attempt on a network connection of its own,
// which it closes before returning.
//
// server may also be a URL, as for [Dial]. Its hosts are tried in order, and the first that answers
// gives the result. Each host but the last has [DefaultConnectTimeout] to answer.
func StatusOf(ctx context.Context, server string, opts ...Option) (native.ClusterStatus, error) {
	hosts, opts, err := expandURL([]string{server}, opts)
	if err != nil {
		return native.ClusterStatus{}, err
	}
	o := defaults()
	for _, opt := range opts {
		opt(&o)
	}
	last := len(hosts) - 1
	for _, host := range hosts[:last] {
		limited, cancel := context.WithTimeout(ctx, o.connectTimeout)
		status, err := o.statusOf(limited, host)
		cancel()
		if err == nil || has[*Error](err) {
			return status, err
		}
	}
	return o.statusOf(ctx, hosts[last])
}

func (o *options) statusOf(ctx context.Context, server string) (native.ClusterStatus, error) {
	hello, err := o.hello(ctx, o.login)
	if err != nil {
		return native.ClusterStatus{}, err
	}
	conn, err := o.connect(ctx, server)
	if err != nil {
		return native.ClusterStatus{}, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	first := native.Append(nil, &native.RelayHello{Hello: *hello, Unreachable: "none"}) // the leader must not answer
	if _, err := conn.Write(native.Append(first, &native.ClusterStatusRequest{Head: native.Head{RID: 4, Channel: controlChannel}})); err != nil {
		return native.ClusterStatus{}, err
	}
	frames := native.NewReader(conn, native.DefaultFrameMax)
	for first := true; ; first = false {
		t, payload, err := frames.Next()
		if err != nil && first {
			return native.ClusterStatus{}, firstFrameError(server, t, err)
		}
		if err != nil {
			return native.ClusterStatus{}, err
		}
		if t != native.TypeHello.Response() && t != native.TypeClusterStatus.Response() {
			continue // skip redirect and flow frames: the status response has the same information
		}
		var r native.Reply
		if err := native.DecodeReply(t, payload, &r); err != nil {
			return native.ClusterStatus{}, err
		}
		if err := replyError(&r); err != nil {
			return native.ClusterStatus{}, err
		}
		if t == native.TypeClusterStatus.Response() {
			var ok native.ClusterStatusOK
			err := native.Decode(payload, &ok)
			return ok.ClusterStatus, err
		}
	}
}

// PutVhost creates a virtual host. It is not an error if the virtual host already exists.
func (c *Connection) PutVhost(ctx context.Context, name string) error {
	return c.change(ctx, &call{onlyCreates: true}, func(rid uint64) native.Frame {
		return &native.VhostPut{Head: native.Head{RID: rid, Channel: controlChannel}, Name: name}
	})
}

// DeleteVhost deletes a virtual host with all its exchanges, queues and messages. The broker closes
// the connections that use it.
func (c *Connection) DeleteVhost(ctx context.Context, name string) error {
	return c.change(ctx, &call{}, func(rid uint64) native.Frame {
		return &native.VhostDelete{Head: native.Head{RID: rid, Channel: controlChannel}, Name: name}
	})
}

// ListPage returns one page of the objects of a kind, such as [native.ListQueues], whose name
// contains filter, and the total number of matches. Pages are numbered from 1 and hold up to size
// rows. Decode the rows with [native.DecodeRows].
//
// Most callers should use [Connection.Queues] and the other typed methods, which fetch all pages.
func (c *Connection) ListPage(ctx context.Context, kind, filter string, page, size uint32) (total uint64, rows [][]byte, err error) {
	var ok native.ListOK
	err = c.do(ctx, &call{response: &ok}, func(rid uint64) native.Frame {
		return &native.List{Head: native.Head{RID: rid, Channel: controlChannel}, Kind: kind, Name: filter, Page: page, PageSize: size}
	})
	return ok.Total, ok.Rows, err
}

// Each page of a list costs a round trip and a check of the leadership, so lists use large pages
// unless those exceed the frame size.
const largePage, smallPage = 5000, 500

// rowOf is the constraint for a pointer to the row type T.
type rowOf[T any] interface {
	*T
	native.Row
}

func list[T any, P rowOf[T]](ctx context.Context, c *Connection, kind, filter string) ([]T, error) {
	all, err := listInPages[T, P](ctx, c, kind, filter, largePage)
	if errors.Is(err, ErrPreconditionFailed) {
		return listInPages[T, P](ctx, c, kind, filter, smallPage)
	}
	return all, err
}

func listInPages[T any, P rowOf[T]](ctx context.Context, c *Connection, kind, filter string, size uint32) ([]T, error) {
	var all []T
	for page := uint32(1); ; page++ {
		total, raw, err := c.ListPage(ctx, kind, filter, page, size)
		if err != nil {
			return nil, err
		}
		rows, err := native.DecodeRows[T, P](raw)
		if err != nil {
			return nil, err
		}
		if all = append(all, rows...); len(rows) == 0 || uint64(len(all)) >= total {
			return all, nil
		}
	}
}

// Vhosts lists the virtual hosts whose name contains filter. An empty filter matches all.
func (c *Connection) Vhosts(ctx context.Context, filter string) ([]native.VhostRow, error) {
	return list[native.VhostRow](ctx, c, native.ListVhosts, filter)
}

// Exchanges lists the exchanges in the connection's virtual host whose name contains filter.
func (c *Connection) Exchanges(ctx context.Context, filter string) ([]native.ExchangeRow, error) {
	return list[native.ExchangeRow](ctx, c, native.ListExchanges, filter)
}

// Queues lists the queues in the connection's virtual host whose name contains filter.
func (c *Connection) Queues(ctx context.Context, filter string) ([]native.QueueRow, error) {
	return list[native.QueueRow](ctx, c, native.ListQueues, filter)
}

// Bindings lists the bindings in the connection's virtual host whose source, destination or key
// contains filter.
func (c *Connection) Bindings(ctx context.Context, filter string) ([]native.BindingRow, error) {
	return list[native.BindingRow](ctx, c, native.ListBindings, filter)
}

// Consumers lists the consumers in the connection's virtual host whose queue or tag contains
// filter.
func (c *Connection) Consumers(ctx context.Context, filter string) ([]native.ConsumerRow, error) {
	return list[native.ConsumerRow](ctx, c, native.ListConsumers, filter)
}

// Connections lists the client connections whose name contains filter.
func (c *Connection) Connections(ctx context.Context, filter string) ([]native.ConnectionRow, error) {
	return list[native.ConnectionRow](ctx, c, native.ListConnections, filter)
}
