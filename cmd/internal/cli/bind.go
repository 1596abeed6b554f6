package cli

import (
	"context"

	"github.com/warrenmq/warren/client"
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

type bind struct{ binding }

// Run creates the binding.
func (b *bind) Run(ctx context.Context, std Streams) error {
	return b.withChannel(ctx, func(ctx context.Context, ch *client.Channel) error {
		do := ch.Bind
		if b.ToExchange {
			do = ch.BindExchange
		}
		if err := do(ctx, b.Exchange, b.Destination, b.Key, b.table()); err != nil {
			return err
		}
		return printLine(std.Out, "bound %s to %s with key %q", b.Destination, b.Exchange, b.Key)
	})
}

type unbind struct{ binding }

// Run removes the binding.
func (b *unbind) Run(ctx context.Context, std Streams) error {
	return b.withChannel(ctx, func(ctx context.Context, ch *client.Channel) error {
		do := ch.Unbind
		if b.ToExchange {
			do = ch.UnbindExchange
		}
		if err := do(ctx, b.Exchange, b.Destination, b.Key, b.table()); err != nil {
			return err
		}
		return printLine(std.Out, "unbound %s from %s with key %q", b.Destination, b.Exchange, b.Key)
	})
}
