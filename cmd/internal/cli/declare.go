package cli

import (
	"context"

	"github.com/warrenmq/warren/client"
)

type declare struct {
	Exchange declareExchange `cmd:"" help:"Declare an exchange."`
	Queue    declareQueue    `cmd:"" help:"Declare a queue."`
	Vhost    declareVhost    `cmd:"" help:"Create a virtual host."`
}

type declareExchange struct {
	target
	arguments
	Name       string `arg:"" help:"Exchange name."`
	Type       string `default:"direct" enum:"direct,fanout,topic,headers,x-delayed-message,x-consistent-hash,x-modulus-hash,x-message-deduplication" help:"Exchange type: direct, fanout, topic, headers, x-consistent-hash, x-modulus-hash, x-delayed-message (requires the argument x-delayed-type) or x-message-deduplication (requires x-cache-size)."`
	Durable    bool   `help:"Keep the exchange across a full cluster restart."`
	AutoDelete bool   `help:"Delete the exchange when its last binding is removed."`
	Internal   bool   `help:"Accept messages only from other exchanges."`
}

// Run declares the exchange.
func (d *declareExchange) Run(ctx context.Context, std Streams) error {
	args := d.definition()
	return d.withChannel(ctx, func(ctx context.Context, ch *client.Channel) error {
		err := ch.DeclareExchange(ctx, client.Exchange{Name: d.Name, Kind: d.Type, Durable: d.Durable, AutoDelete: d.AutoDelete,
			Internal: d.Internal, Arguments: args.table})
		if err := args.explain(err, std.Err); err != nil {
			return err
		}
		return printLine(std.Out, "declared exchange %s", d.Name)
	})
}

type declareQueue struct {
	target
	arguments
	Name       string `arg:"" help:"Queue name."`
	Durable    bool   `help:"Keep the queue and its persistent messages across a full cluster restart."`
	AutoDelete bool   `help:"Delete the queue when its last consumer unsubscribes."`
}

// Run declares the queue.
func (d *declareQueue) Run(ctx context.Context, std Streams) error {
	args := d.definition()
	return d.withChannel(ctx, func(ctx context.Context, ch *client.Channel) error {
		q, err := ch.DeclareQueue(ctx, client.Queue{Name: d.Name, Durable: d.Durable, AutoDelete: d.AutoDelete, Arguments: args.table})
		if err := args.explain(err, std.Err); err != nil {
			return err
		}
		return printLine(std.Out, "declared queue %s: %d messages ready, %d consumers", q.Name, q.Messages, q.Consumers)
	})
}

type declareVhost struct {
	target
	Name string `arg:"" help:"Virtual host name."`
}

// Run creates the virtual host.
func (d *declareVhost) Run(ctx context.Context, std Streams) error {
	return d.administer(ctx, func(ctx context.Context, conn *client.Connection) error {
		if err := conn.PutVhost(ctx, d.Name); err != nil {
			return err
		}
		return printLine(std.Out, "declared virtual host %s", d.Name)
	})
}
