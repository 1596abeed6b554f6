package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/warrenmq/warren/client"
)

type declare struct {
	Exchange declareExchange `cmd:"" help:"Declare an exchange."`
	Queue    declareQueue    `cmd:"" help:"Declare a queue."`
	Stream   declareStream   `cmd:"" help:"Declare a stream: a queue that keeps its messages for any number of readers."`
	Vhost    declareVhost    `cmd:"" help:"Create a virtual host."`
}

type declareExchange struct {
	target
	arguments
	Name       string `arg:"" help:"Exchange name."`
	Type       string `default:"direct" enum:"direct,fanout,topic,headers,x-delayed-message,x-consistent-hash,x-modulus-hash,x-random,x-local-random,x-message-deduplication" help:"Exchange type: direct, fanout, topic, headers, x-consistent-hash, x-modulus-hash, x-random, x-local-random, x-delayed-message (requires the argument x-delayed-type) or x-message-deduplication (requires x-cache-size)."`
	Durable    bool   `xor:"durability" help:"Require an exchange that survives a restart of a single-node broker or of the whole cluster. A new exchange is durable by default, unless it is auto-delete."`
	Transient  bool   `xor:"durability" help:"Require an exchange that is deleted, with its bindings, when a single-node broker or the whole cluster restarts."`
	AutoDelete bool   `help:"Delete the exchange when its last binding is removed."`
	Internal   bool   `help:"Accept messages only from other exchanges."`
}

// Run declares the exchange.
func (d *declareExchange) Run(ctx context.Context, std Streams) error {
	args := d.definition()
	return d.withChannel(ctx, func(ctx context.Context, ch *client.Channel) error {
		before := findExchange(ctx, ch, d.Name)
		exchange := client.Exchange{Name: d.Name, Kind: d.Type, Durable: d.Durable, Transient: d.Transient,
			AutoDelete: d.AutoDelete, Internal: d.Internal, Arguments: args.table}
		if err := args.explain(ch.DeclareExchange(ctx, exchange), std.Err); err != nil {
			return err
		}
		warnAll(std.Err, declared(ctx, ch, args.table).ExchangeWarnings())
		if !d.Durable && !d.Transient {
			exchange.Durable = true
			warnIfTransient(std.Err, ch.DeclareExchange(ctx, exchange), "exchange", "bindings")
		}
		noteIfPresent(std.Err, before, "the exchange already exists")
		return printLine(std.Out, "declared exchange %s", d.Name)
	})
}

// warnIfTransient takes the result of declaring an object again as durable, which shows its
// durability even to a user who may not list it. The warning advises a deletion, because a
// declaration cannot change durability.
func warnIfTransient(w io.Writer, redeclared error, kind, contents string) {
	if !errors.Is(redeclared, client.ErrPreconditionFailed) {
		return
	}
	warn(w, fmt.Sprintf("the %s and its %s will not survive a restart of a single-node broker or of the whole cluster; "+
		"for a durable %[1]s, delete this one and declare it with --durable", kind, contents))
}

type declareQueue struct {
	target
	arguments
	Name       string `arg:"" help:"Queue name."`
	Durable    bool   `xor:"durability" help:"Require a queue that survives a restart of a single-node broker or of the whole cluster. A new queue is durable by default, unless it is auto-delete or has no name."`
	Transient  bool   `xor:"durability" help:"Require a queue that is deleted, with its messages, when a single-node broker or the whole cluster restarts."`
	AutoDelete bool   `help:"Delete the queue when its last consumer unsubscribes."`
}

// Run declares the queue.
func (d *declareQueue) Run(ctx context.Context, std Streams) error {
	args := d.definition()
	return d.withBoth(ctx, func(ctx context.Context, conn *client.Connection, ch *client.Channel) error {
		before := undetermined
		if d.Name != "" { // otherwise the broker names the queue
			before = findQueue(ctx, ch, d.Name)
		}
		queue := client.Queue{Name: d.Name, Durable: d.Durable, Transient: d.Transient, AutoDelete: d.AutoDelete, Arguments: args.table}
		q, err := ch.DeclareQueue(ctx, queue)
		if err := args.explain(err, std.Err); err != nil {
			return err
		}
		kind := ""
		if args.table["x-overflow"] != nil { // its effect depends on the type, which may be the vhost's default
			rows, _ := fetchQueues(conn, ctx, q.Name)
			if at := slices.IndexFunc(rows, func(r queueRow) bool { return r.Name == q.Name }); at >= 0 {
				kind = rows[at].Type
			}
		}
		warnAll(std.Err, declared(ctx, ch, args.table).QueueWarnings(kind))
		if !d.Durable && !d.Transient {
			queue.Name, queue.Durable = q.Name, true
			_, err := ch.DeclareQueue(ctx, queue)
			warnIfTransient(std.Err, err, "queue", "messages")
		}
		noteIfPresent(std.Err, before, "the queue already exists")
		return printLine(std.Out, "declared queue %s: %d messages ready, %d consumers", q.Name, q.Messages, q.Consumers)
	})
}

type declareStream struct {
	target
	arguments
	Name     string `arg:"" help:"Stream name."`
	MaxAge   string `nonempty:"" placeholder:"AGE" help:"Remove messages that are older than this, such as 12h or 7D (default: no limit)."`
	MaxBytes int64  `type:"size" placeholder:"SIZE" help:"Remove the oldest messages while the stream is larger than this, such as 10GiB (default: no limit)."`
}

// Run declares the stream.
func (d *declareStream) Run(ctx context.Context, std Streams) error {
	if d.Name == "" {
		return usageErrorf("the name of the stream is empty")
	}
	own := map[string]any{queueTypeArgument: "stream"}
	if d.MaxAge != "" {
		_, interval, ok := parseAge(d.MaxAge)
		if !ok {
			return usageErrorf("--max-age %s: must be a positive age such as 90m, 12h or 7D", d.MaxAge)
		}
		own["x-max-age"] = interval
	}
	if d.MaxBytes > 0 {
		own["x-max-length-bytes"] = d.MaxBytes
	}
	args := d.definition()
	for _, name := range slices.Sorted(maps.Keys(args.table)) {
		if value, set := own[name]; set && value != args.table[name] {
			return usageErrorf("--argument %s=%s: the command already sets it to %v", name, d.Argument[name], value)
		}
		own[name] = args.table[name]
	}
	return d.withChannel(ctx, func(ctx context.Context, ch *client.Channel) error {
		before := findQueue(ctx, ch, d.Name)
		q, err := ch.DeclareQueue(ctx, client.Queue{Name: d.Name, Durable: true, Arguments: own})
		if err := args.explain(err, std.Err); err != nil {
			return err
		}
		warnAll(std.Err, declared(ctx, ch, own).QueueWarnings(""))
		noteIfPresent(std.Err, before, "the stream already exists")
		return printLine(std.Out, "declared stream %s: %d messages, %d consumers", q.Name, q.Messages, q.Consumers)
	})
}

type declareVhost struct {
	target
	Name string `arg:"" help:"Virtual host name."`
}

// Run creates the virtual host.
func (d *declareVhost) Run(ctx context.Context, std Streams) error {
	return d.administer(ctx, func(ctx context.Context, conn *client.Connection) error {
		before := findVhost(ctx, conn, d.Name)
		if err := conn.PutVhost(ctx, d.Name); err != nil {
			return err
		}
		noteIfPresent(std.Err, before, "the virtual host already exists")
		return printLine(std.Out, "declared virtual host %s", d.Name)
	})
}
