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
	Name       string `arg:"" help:"Name of the exchange."`
	Type       string `default:"direct" enum:"direct,fanout,topic,headers,x-delayed-message" help:"direct, fanout, topic, headers, or x-delayed-message with one of them in the argument x-delayed-type."`
	Durable    bool   `help:"It outlives a stop of the whole cluster."`
	AutoDelete bool   `help:"It goes when its last binding goes."`
	Internal   bool   `help:"Only other exchanges may publish to it."`
}

// Run declares the exchange.
func (d *declareExchange) Run(ctx context.Context, std Streams) error {
	args := d.definition()
	return d.channel(ctx, func(ctx context.Context, ch *client.Channel) error {
		err := ch.DeclareExchange(ctx, client.Exchange{Name: d.Name, Kind: d.Type, Durable: d.Durable, AutoDelete: d.AutoDelete,
			Internal: d.Internal, Arguments: args.table})
		if err := args.explain(err, std.Err); err != nil {
			return err
		}
		return printLine(std.Out, "exchange %s is declared", d.Name)
	})
}

type declareQueue struct {
	target
	arguments
	Name       string `arg:"" help:"Name of the queue."`
	Durable    bool   `help:"It outlives a stop of the whole cluster, and so do persistent messages in it."`
	AutoDelete bool   `help:"It goes when its last consumer goes."`
}

// Run declares the queue.
func (d *declareQueue) Run(ctx context.Context, std Streams) error {
	args := d.definition()
	return d.channel(ctx, func(ctx context.Context, ch *client.Channel) error {
		q, err := ch.DeclareQueue(ctx, client.Queue{Name: d.Name, Durable: d.Durable, AutoDelete: d.AutoDelete, Arguments: args.table})
		if err := args.explain(err, std.Err); err != nil {
			return err
		}
		return printLine(std.Out, "queue %s is declared: %d messages ready, %d consumers", q.Name, q.Messages, q.Consumers)
	})
}

type declareVhost struct {
	target
	Name string `arg:"" help:"Name of the virtual host."`
}

// Run creates the virtual host.
func (d *declareVhost) Run(ctx context.Context, std Streams) error {
	return d.with(ctx, func(ctx context.Context, conn *client.Connection) error {
		if err := conn.PutVhost(ctx, d.Name); err != nil {
			return err
		}
		return printLine(std.Out, "virtual host %s is there", d.Name)
	})
}
