package cli

import (
	"context"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

// binding holds the arguments and flags shared by bind and unbind.
type binding struct {
	target
	arguments
	Exchange    string `arg:"" help:"Source exchange name."`
	Destination string `arg:"" help:"Destination queue name."`
	Key         string `help:"Binding key, or pattern for a topic exchange."`
	ToExchange  bool   `help:"Treat the destination as an exchange instead of a queue."`
}

// count returns the number of bindings with these ends and this key. Only the broker knows which
// arguments are equivalent, so commands compare the number before and after their request.
func (b *binding) count(ctx context.Context, conn *client.Connection) (n int, listed bool) {
	rows, err := conn.Bindings(ctx, b.Destination)
	for _, r := range rows {
		if r.Source == b.Exchange && r.Destination == b.Destination && r.BindingKey == b.Key &&
			(r.DestinationKind == native.ToExchange) == b.ToExchange {
			n++
		}
	}
	return n, err == nil
}

func (b *binding) hasCount(ctx context.Context, conn *client.Connection, want int) bool {
	n, listed := b.count(ctx, conn)
	return listed && n == want
}

type bind struct{ binding }

// Run creates the binding.
func (b *bind) Run(ctx context.Context, std Streams) error {
	return b.withBoth(ctx, func(ctx context.Context, conn *client.Connection, ch *client.Channel) error {
		do := ch.Bind
		if b.ToExchange {
			do = ch.BindExchange
		}
		before, listed := b.count(ctx, conn)
		if err := do(ctx, b.Exchange, b.Destination, b.Key, b.table()); err != nil {
			return err
		}
		warnAll(std.Err, declared(ctx, ch, b.table()).BindingWarnings())
		if b.Key != "" && routesByHeaders(ctx, conn, b.Exchange) {
			warn(std.Err, "--key has no effect: "+ignoresKeys)
		}
		if listed && before > 0 && b.hasCount(ctx, conn, before) {
			noteIfPresent(std.Err, present, "the binding already exists")
		}
		return printLine(std.Out, "bound %s to %s with key %q", b.Destination, b.Exchange, b.Key)
	})
}

type unbind struct{ binding }

// Run removes the binding.
func (b *unbind) Run(ctx context.Context, std Streams) error {
	return b.withBoth(ctx, func(ctx context.Context, conn *client.Connection, ch *client.Channel) error {
		do := ch.Unbind
		if b.ToExchange {
			do = ch.UnbindExchange
		}
		before, listed := b.count(ctx, conn)
		if err := do(ctx, b.Exchange, b.Destination, b.Key, b.table()); err != nil {
			return err
		}
		if listed && b.hasCount(ctx, conn, before) {
			return printLine(std.Out, "%s has no binding to %s with key %q and these arguments; nothing was unbound",
				b.Destination, b.Exchange, b.Key)
		}
		return printLine(std.Out, "unbound %s from %s with key %q", b.Destination, b.Exchange, b.Key)
	})
}
