package simulation

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/client"
)

func logger() *slog.Logger {
	if !*verbose {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

func TestThreeNodesServe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(1, logger())
		for i := range Nodes {
			noError(t, c.Start(i))
		}
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		conn, err := client.Dial(ctx, c.Addresses(), client.WithDialer(c.Net.Attach("c1").Dial), client.WithLogger(c.Log))
		noError(t, err)
		ch, err := conn.Channel(ctx)
		noError(t, err)
		if _, err := ch.DeclareQueue(ctx, client.Queue{Name: "q", Durable: true}); err != nil {
			t.Fatal(err)
		}
		for i := range 100 {
			if _, err := ch.Publish(ctx, "", "q", client.Message{Body: fmt.Appendf(nil, "%d", i)}); err != nil {
				t.Fatal(err)
			}
		}
		for i := range 100 {
			d, err := ch.Get(ctx, "q", false)
			if err != nil || d == nil || string(d.Body) != fmt.Sprint(i) {
				t.Fatalf("%d: %v %v", i, d, err)
			}
			noError(t, d.Ack(ctx))
		}
		_ = conn.Close(ctx)
		for i := range Nodes {
			if err := c.Stop(i); err != nil {
				t.Error(err)
			}
		}
		c.Wait()
	})
}

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
