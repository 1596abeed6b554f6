package simulation

import (
	"context"
	"net"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/broker/internal/test/streamcheck"
	"github.com/warrenmq/warren/client"
)

const (
	streamPort = ":5552"
	streamPace = 500 * time.Millisecond
)

// streamReport holds the figures of the clients of the stream protocol.
type streamReport struct {
	streamcheck.Counts
	Survived int // sum over all connections of the leader changes that they outlived
}

// startStreamProtocol starts the clients. It returns nil after recording a violation if that fails.
func startStreamProtocol(c *Cluster, h *history.History, seed uint64) *streamcheck.Workload {
	w, err := streamcheck.Start(context.Background(), streamcheck.Config{Nodes: Nodes, User: "guest", Password: "guest",
		Users: streamUsers{c}, Seed: seed, History: h, Pace: streamPace, Patience: amqpPatience,
		Dial: func(ctx context.Context, client string, i int) (net.Conn, error) {
			return c.Net.Attach(client).Dial(ctx, c.machines[i].name+streamPort)
		}})
	if err != nil {
		h.Violation("%v", err)
	}
	return w
}

// streamUsers implements streamcheck.Users, with a connection for each change.
type streamUsers struct{ cluster *Cluster }

func (u streamUsers) Grant(ctx context.Context, user, password string) {
	u.change(ctx, func(ctx context.Context, c *client.Connection) error {
		if err := c.PutUser(ctx, client.User{Name: user, PasswordHash: importedHash(password)}); err != nil {
			return err
		}
		return c.PutPermission(ctx, client.Permission{User: user, Read: ".*"})
	})
}

func (u streamUsers) RevokeRead(ctx context.Context, user string) {
	u.change(ctx, func(ctx context.Context, c *client.Connection) error {
		return c.PutPermission(ctx, client.Permission{User: user})
	})
}

func (u streamUsers) Delete(ctx context.Context, user string) {
	u.change(ctx, func(ctx context.Context, c *client.Connection) error { return deletion(c.DeleteUser(ctx, user)) })
}

// change repeats a request until it succeeds or ctx ends.
func (u streamUsers) change(ctx context.Context, request func(context.Context, *client.Connection) error) {
	for ; ctx.Err() == nil; pause(ctx, poll) {
		c, err := client.Dial(ctx, u.cluster.Addresses(), client.WithDialer(u.cluster.Net.Attach("stream-admin").Dial))
		if err != nil {
			continue
		}
		err = request(ctx, c)
		if _ = c.Close(ctx); err == nil {
			return
		}
	}
}
