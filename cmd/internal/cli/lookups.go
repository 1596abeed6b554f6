package cli

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/native"
)

// The broker accepts a request that changes nothing, and does not say so. Commands therefore look up
// the object first. A lookup only selects the message: the request is sent whatever it finds.

// presence is the result of a lookup.
type presence int

const (
	undetermined presence = iota // the lookup failed
	present
	absent
)

func presenceOf(err error) presence {
	switch {
	case err == nil:
		return present
	case errors.Is(err, client.ErrNotFound):
		return absent
	}
	return undetermined
}

func findQueue(ctx context.Context, ch *client.Channel, name string) presence {
	_, err := ch.DeclareQueue(ctx, client.Queue{Name: name, Passive: true})
	return presenceOf(err)
}

func findExchange(ctx context.Context, ch *client.Channel, name string) presence {
	return presenceOf(ch.DeclareExchange(ctx, client.Exchange{Name: name, Passive: true}))
}

// findRow looks for a matching row in a list.
func findRow[T any](ctx context.Context, list func(context.Context, string) ([]T, error), filter string, matches func(T) bool) presence {
	switch rows, err := list(ctx, filter); {
	case err != nil:
		return undetermined
	case slices.ContainsFunc(rows, matches):
		return present
	}
	return absent
}

func findVhost(ctx context.Context, conn *client.Connection, name string) presence {
	return findRow(ctx, conn.Vhosts, name, func(r native.VhostRow) bool { return r.Name == name })
}

// ignoresKeys explains why a key has no effect on an exchange for which routesByHeaders is true.
const ignoresKeys = "a headers exchange ignores keys, and matches a message's headers with the arguments of its bindings"

// routesByHeaders reports whether an exchange is known to route as a headers exchange.
func routesByHeaders(ctx context.Context, conn *client.Connection, name string) bool {
	return name != "" && present == findRow(ctx, conn.Exchanges, name, func(r native.ExchangeRow) bool {
		kind := r.Kind
		if kind == "x-delayed-message" {
			value, _ := amqp091.Table(r.Arguments).Lookup("x-delayed-type")
			text, _ := value.Text()
			kind = string(text)
		}
		return r.Name == name && kind == "headers"
	})
}

// declared describes the arguments of an object, for its warnings.
func declared(ctx context.Context, ch *client.Channel, arguments map[string]any) diagnosis.Declaration {
	return diagnosis.Declaration{Arguments: arguments,
		HasExchange: func(name string) bool { return findExchange(ctx, ch, name) != absent },
		HasQueue:    func(name string) bool { return findQueue(ctx, ch, name) != absent }}
}

func warnAll(w io.Writer, warnings []string) {
	for _, text := range warnings {
		warn(w, text)
	}
}

// noteIfPresent says that a command changed nothing, because what it asks for was there before.
func noteIfPresent(w io.Writer, before presence, what string) {
	if before == present {
		_ = printLine(w, "warren: nothing changed: %s", what)
	}
}
