package cli

import (
	"context"

	"github.com/warrenmq/warren/client"
)

type remove struct {
	Exchange deleteExchange `cmd:"" help:"Delete an exchange and its bindings."`
	Queue    deleteQueue    `cmd:"" help:"Delete a queue with its messages and bindings."`
	Limit    deleteLimit    `cmd:"" help:"Take a limit of a virtual host or a user away."`
	Messages deleteMessages `cmd:"" help:"Delete messages of a queue."`
	Policy   deletePolicy   `cmd:"" help:"Delete a policy."`
	Vhost    deleteVhost    `cmd:"" help:"Delete a virtual host with all that is in it."`
}

type deleteExchange struct {
	target
	Name     string `arg:"" help:"Name of the exchange."`
	IfUnused bool   `help:"Only when no binding leads from it."`
}

// Run deletes the exchange.
func (d *deleteExchange) Run(ctx context.Context, std Streams) error {
	return d.channel(ctx, func(ctx context.Context, ch *client.Channel) error {
		if err := ch.DeleteExchange(ctx, d.Name, d.IfUnused); err != nil {
			return err
		}
		return printLine(std.Out, "exchange %s is deleted", d.Name)
	})
}

type deleteQueue struct {
	target
	Name     string `arg:"" help:"Name of the queue."`
	IfUnused bool   `help:"Only when it has no consumer."`
	IfEmpty  bool   `help:"Only when it has no message."`
}

// Run deletes the queue.
func (d *deleteQueue) Run(ctx context.Context, std Streams) error {
	return d.channel(ctx, func(ctx context.Context, ch *client.Channel) error {
		n, err := ch.DeleteQueue(ctx, d.Name, d.IfUnused, d.IfEmpty)
		if err != nil {
			return err
		}
		return printLine(std.Out, "queue %s is deleted with %d ready messages", d.Name, n)
	})
}

type deleteVhost struct {
	target
	Name string `arg:"" help:"Name of the virtual host."`
}

// Run deletes the virtual host.
func (d *deleteVhost) Run(ctx context.Context, std Streams) error {
	return d.with(ctx, func(ctx context.Context, conn *client.Connection) error {
		if err := conn.DeleteVhost(ctx, d.Name); err != nil {
			return err
		}
		return printLine(std.Out, "virtual host %s is deleted", d.Name)
	})
}

type purge struct {
	target
	Queue string `arg:"" help:"Name of the queue."`
}

// Run purges the queue.
func (p *purge) Run(ctx context.Context, std Streams) error {
	return p.channel(ctx, func(ctx context.Context, ch *client.Channel) error {
		n, err := ch.Purge(ctx, p.Queue)
		if err != nil {
			return err
		}
		return printLine(std.Out, "%d messages are purged from queue %s", n, p.Queue)
	})
}
