package cli

import (
	"context"
	"fmt"
	"net/http"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

type deleteCommand struct {
	Exchange deleteExchange `cmd:"" help:"Delete an exchange and its bindings."`
	Queue    deleteQueue    `cmd:"" help:"Delete a queue with its messages and bindings."`
	Limit    deleteLimit    `cmd:"" help:"Remove a virtual host or user limit."`
	Messages deleteMessages `cmd:"" help:"Delete selected messages from a queue, or those that an exchange delays."`
	Policy   deletePolicy   `cmd:"" help:"Delete a policy."`
	Vhost    deleteVhost    `cmd:"" help:"Delete a virtual host and everything in it."`

	User            deleteUser            `cmd:"" help:"Delete a user and its permissions, and close its connections."`
	Permission      deletePermission      `cmd:"" help:"Remove a user's access to the virtual host."`
	TopicPermission deleteTopicPermission `cmd:"" help:"Remove a user's restriction on the routing keys of a topic exchange."`
}

type deleteExchange struct {
	adminTarget
	Name     string `arg:"" help:"Exchange name."`
	IfUnused bool   `help:"Delete the exchange only if it is the source of no binding."`
	Yes      bool   `help:"Do not ask before deleting delayed messages that the trash cannot keep."`
}

// Run deletes the exchange.
func (d *deleteExchange) Run(ctx context.Context, std Streams) error {
	return d.withConnection(ctx, func(conn *client.Connection) error {
		delays := func(r native.ExchangeRow) bool { return r.Name == d.Name && r.Kind == "x-delayed-message" }
		r := removal{removalRequest{"delete_exchanges", []string{d.Name}}, d.Vhost, "delete exchange " + d.Name, d.Yes,
			func(ctx context.Context) string {
				if findRow(ctx, conn.Exchanges, d.Name, delays) == absent {
					return ""
				}
				return "delayed messages"
			}}
		return d.remove(ctx, std, conn, r, onChannel(func(ctx context.Context, ch *client.Channel) error {
			before := findExchange(ctx, ch, d.Name)
			if err := ch.DeleteExchange(ctx, d.Name, d.IfUnused); err != nil {
				return err
			}
			if before == absent {
				return printLine(std.Out, "virtual host %s has no exchange %s; nothing was deleted", d.Vhost, d.Name)
			}
			return printLine(std.Out, "deleted exchange %s", d.Name)
		}))
	})
}

// channelFunc makes a command's requests on a channel.
type channelFunc func(context.Context, *client.Channel) error

func onChannel(do channelFunc) requestFunc {
	return func(ctx context.Context, conn *client.Connection) error {
		ch, err := conn.Channel(ctx)
		if err != nil {
			return err
		}
		return do(ctx, ch)
	}
}

// removeFromQueue calls apply, which performs the action on the named queue, once the user has confirmed
// what that loses.
func (s *queueSelection) removeFromQueue(ctx context.Context, std Streams, a queueAction, apply channelFunc) error {
	if a.ifEmpty {
		return s.withChannel(ctx, apply)
	}
	return s.withConnection(ctx, func(conn *client.Connection) error {
		r := removal{removalRequest{a.removal, []string{s.Queue}}, s.Vhost, a.verb + " queue " + s.Queue, s.Yes,
			func(ctx context.Context) string {
				rows, err := conn.Queues(ctx, s.Queue)
				if err != nil {
					return "messages"
				}
				for _, q := range rows {
					if q.Name == s.Queue {
						return describeMessages(a.removed(&matchedQueue{Ready: q.Ready, Unacked: q.Unacknowledged, Scheduled: q.Scheduled}))
					}
				}
				return ""
			}}
		return s.remove(ctx, std, conn, r, onChannel(apply))
	})
}

type deleteQueue struct {
	queueSelection
	IfUnused bool `help:"Delete the queue only if it has no consumers."`
	IfEmpty  bool `help:"Delete the queue only if it has no messages, including unacknowledged ones."`
}

// Run deletes the queue.
func (d *deleteQueue) Run(ctx context.Context, std Streams) error {
	a := queueAction{verb: "delete", done: "deleted", method: http.MethodDelete, removal: "delete_queues",
		streams: true, ifEmpty: d.IfEmpty, ifUnused: d.IfUnused}
	if d.Matching != "" {
		return d.changeMatching(ctx, std, a)
	}
	return d.removeFromQueue(ctx, std, a, func(ctx context.Context, ch *client.Channel) error {
		before := findQueue(ctx, ch, d.Queue)
		n, err := ch.DeleteQueue(ctx, d.Queue, d.IfUnused, d.IfEmpty)
		if err != nil {
			return err
		}
		if before == absent && n == 0 {
			return printLine(std.Out, "virtual host %s has no queue %s; nothing was deleted", d.Vhost, d.Queue)
		}
		return printLine(std.Out, "deleted queue %s with %d ready messages", d.Queue, n)
	})
}

type deleteVhost struct {
	adminTarget
	Name string `arg:"" help:"Virtual host name."`
	Yes  bool   `help:"Do not ask before deleting its queues and messages, which cannot be restored."`
}

// Run deletes the virtual host.
func (d *deleteVhost) Run(ctx context.Context, std Streams) error {
	return d.withAnyVhost(ctx, func(conn *client.Connection) error {
		r := removal{removalRequest{Action: "delete_vhost"}, d.Name, "delete virtual host " + d.Name, d.Yes,
			func(ctx context.Context) string {
				rows, err := conn.Vhosts(ctx, d.Name)
				if err != nil {
					return "queues and messages"
				}
				for _, v := range rows {
					if v.Name == d.Name {
						return fmt.Sprintf("%d queues and at least %d messages", v.Queues, v.Messages)
					}
				}
				return ""
			}}
		return d.remove(ctx, std, conn, r, func(ctx context.Context, conn *client.Connection) error {
			if err := removeVhost(ctx, conn, std, d.Name); err != nil {
				return err
			}
			return printLine(std.Out, "deleted virtual host %s", d.Name)
		})
	})
}

type purge struct {
	queueSelection
}

// Run purges the queue.
func (p *purge) Run(ctx context.Context, std Streams) error {
	a := queueAction{verb: "purge", done: "purged", method: http.MethodDelete, suffix: "/contents", removal: "purge"}
	if p.Matching != "" {
		return p.changeMatching(ctx, std, a)
	}
	return p.removeFromQueue(ctx, std, a, func(ctx context.Context, ch *client.Channel) error {
		n, err := ch.Purge(ctx, p.Queue)
		if err != nil {
			return explainStream(err, p.Queue, "from which only retention removes messages: "+
				"set a policy with max-age or max-length-bytes, or delete the stream")
		}
		return printLine(std.Out, "purged %d messages from queue %s", n, p.Queue)
	})
}
