package cli

import (
	"context"
	"net/http"

	"github.com/warrenmq/warren/client"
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
	target
	Name     string `arg:"" help:"Exchange name."`
	IfUnused bool   `help:"Delete the exchange only if it is the source of no binding."`
}

// Run deletes the exchange.
func (d *deleteExchange) Run(ctx context.Context, std Streams) error {
	return d.withChannel(ctx, func(ctx context.Context, ch *client.Channel) error {
		before := findExchange(ctx, ch, d.Name)
		if err := ch.DeleteExchange(ctx, d.Name, d.IfUnused); err != nil {
			return err
		}
		if before == absent {
			return printLine(std.Out, "virtual host %s has no exchange %s; nothing was deleted", d.Vhost, d.Name)
		}
		return printLine(std.Out, "deleted exchange %s", d.Name)
	})
}

type deleteQueue struct {
	queueSelection
	IfUnused bool `help:"Delete the queue only if it has no consumers."`
	IfEmpty  bool `help:"Delete the queue only if it has no messages, including unacknowledged ones."`
}

// Run deletes the queue.
func (d *deleteQueue) Run(ctx context.Context, std Streams) error {
	if d.Matching != "" {
		return d.changeMatching(ctx, std, queueAction{verb: "delete", done: "deleted", method: http.MethodDelete,
			streams: true, ifEmpty: d.IfEmpty, ifUnused: d.IfUnused})
	}
	return d.withChannel(ctx, func(ctx context.Context, ch *client.Channel) error {
		before := findQueue(ctx, ch, d.Queue)
		n, err := ch.DeleteQueue(ctx, d.Queue, d.IfUnused, d.IfEmpty)
		if err != nil {
			return err
		}
		if before == absent && n == 0 {
			return printLine(std.Out, "virtual host %s has no queue %s; nothing was deleted", d.Vhost, d.Queue)
		}
		defer pointToTrash(std.Err)
		return printLine(std.Out, "deleted queue %s with %d ready messages", d.Queue, n)
	})
}

type deleteVhost struct {
	target
	Name string `arg:"" help:"Virtual host name."`
}

// Run deletes the virtual host.
func (d *deleteVhost) Run(ctx context.Context, std Streams) error {
	return d.administer(ctx, func(ctx context.Context, conn *client.Connection) error {
		if err := removeVhost(ctx, conn, std, d.Name); err != nil {
			return err
		}
		return printLine(std.Out, "deleted virtual host %s", d.Name)
	})
}

type purge struct {
	queueSelection
}

// Run purges the queue.
func (p *purge) Run(ctx context.Context, std Streams) error {
	if p.Matching != "" {
		return p.changeMatching(ctx, std, queueAction{verb: "purge", done: "purged", method: http.MethodDelete, suffix: "/contents"})
	}
	return p.withChannel(ctx, func(ctx context.Context, ch *client.Channel) error {
		n, err := ch.Purge(ctx, p.Queue)
		if err != nil {
			return explainStream(err, p.Queue, "from which only retention removes messages: "+
				"set a policy with max-age or max-length-bytes, or delete the stream")
		}
		if n > 0 {
			defer pointToTrash(std.Err)
		}
		return printLine(std.Out, "purged %d messages from queue %s", n, p.Queue)
	})
}
