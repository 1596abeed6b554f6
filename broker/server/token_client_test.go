package server_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
)

// TestGoClientAcrossTokenExpiries follows one connection through a renewal in time, a late renewal
// and none. Every token is distinct, so each refusal counts against the throttle.
func TestGoClientAcrossTokenExpiries(t *testing.T) {
	withTokens(t, server.OAuth{}, func(t *testing.T, c *tokenCluster) {
		start := time.Now().Truncate(time.Second)
		at := func(second int) time.Time { return start.Add(time.Duration(second) * time.Second) }
		await := func(second int) { <-time.After(time.Until(at(second))) } // in virtual time
		var expires, tokens, dials atomic.Int64
		source := func(context.Context) (string, error) {
			tokens.Add(1)
			return c.issuer.TokenUntil(at(int(expires.Load())), "bob", "configure:*/*"), nil
		}
		ctx, cancel := context.WithDeadline(t.Context(), at(300))
		defer cancel()

		expires.Store(10)
		conn, err := client.Dial(ctx, []string{c.follower.NativeAddr()}, client.WithToken(source),
			client.WithReconnect(time.Millisecond, 10*time.Millisecond, 0.3),
			client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
				dials.Add(1)
				return c.host.Dial(ctx, address)
			}))
		succeed(t, err)
		defer conn.Close(ctx)
		ch, err := conn.Channel(ctx)
		succeed(t, err)
		declare := func() error {
			_, err := ch.DeclareQueue(ctx, client.Queue{Name: "q", Durable: true})
			return err
		}

		expires.Store(20)
		renewed, _ := source(ctx)
		succeed(t, conn.UpdateSecret(ctx, renewed))
		before := dials.Load()
		await(15)
		succeed(t, declare())
		if dials.Load() != before {
			t.Error("the client reconnected although it had renewed its token")
		}

		// The source is 45 seconds late.
		tokens.Store(0)
		await(65)
		if n := tokens.Load(); conn.Err() != nil || n < 2 || n > 46 {
			t.Fatalf("got %v after %d logins, want an open connection and at most one login a second", conn.Err(), n)
		}
		expires.Store(80)
		succeed(t, declare())
		if late := time.Since(at(65)); late > 3*time.Second {
			t.Errorf("the client reconnected %v after the new token was available", late)
		}

		await(135)
		succeed(t, conn.Err())
		await(150)
		if err := conn.Err(); !errors.Is(err, client.ErrClosed) || !errors.Is(err, client.ErrAccessRefused) {
			t.Errorf("got %v after the grace period, want a refusal", err)
		}
	})
}
