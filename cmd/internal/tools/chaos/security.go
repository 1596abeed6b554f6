package chaos

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/clients"
)

// secure makes the nodes require TLS and a login. It must be called before they start. The
// certificates are kept outside the data directories, so a replaced member still has its own.
func (c *cluster) secure(dir string) (err error) {
	var nodes []localcluster.SecureNode
	for i, n := range c.nodes {
		reach := c.net.Reach(i)
		nodes = append(nodes, localcluster.SecureNode{Process: &n.Process, ID: n.id,
			Dialed: []string{reach.Native, reach.AMQPS, reach.HTTP}, AMQPS: c.net.Listen(i).AMQPS})
		localcluster.RequireLogin(&n.Process)
		n.Args = append(n.Args, "--mqtts-addr", c.net.Listen(i).MQTTS, "--streams-addr", c.net.Listen(i).Streams)
	}
	if c.access.TLS, err = localcluster.EnableTLS(dir, nodes); err != nil {
		return err
	}
	c.httpClient.Transport = &http.Transport{DisableKeepAlives: true, DialContext: c.net.Dial,
		TLSClientConfig: c.access.TLS.Clone()}
	return nil
}

// allowPlainText is the alternative to secure. The nodes' addresses are reachable only from the run's
// own network, in which the clients are on another host.
func (c *cluster) allowPlainText() {
	for _, n := range c.nodes {
		n.Args = append(n.Args, "--cluster-tls", "off", "--anonymous", "any")
	}
}

// ignoreLosses keeps a native client from logging a loss. Package nativecheck judges losses, and the
// other clients' histories tolerate them.
var ignoreLosses = client.WithLossHandler(func(client.Loss) {})

// dial opens a native connection with the given access.
func (c *cluster) dial(ctx context.Context, access localcluster.Access) (*client.Connection, error) {
	dialer := client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
		return c.net.Dial(ctx, "tcp", address)
	})
	return client.Dial(ctx, c.servers(), append(access.Options(), dialer, ignoreLosses)...)
}

// createUser stores the user that the workload logs in as.
func (c *cluster) createUser(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, formTimeout)
	defer cancel()
	admin, err := c.dial(ctx, c.access.AsDefaultUser())
	if err != nil {
		return err
	}
	defer admin.Close(ctx)
	c.access.User, c.access.Password, err = localcluster.CreateUser(ctx, admin)
	return err
}

// checkAccessIsRestricted verifies that the cluster refuses an anonymous client, and refuses the
// workload's user a queue outside its permissions.
func (r *run) checkAccessIsRestricted(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	conn, err := r.cluster.dial(ctx, localcluster.Access{TLS: r.cluster.access.TLS})
	if err == nil {
		_ = conn.Close(ctx)
		return errors.New("an anonymous client was admitted")
	}
	if !errors.Is(err, client.ErrAccessRefused) {
		return fmt.Errorf("connecting as an anonymous client: %w", err)
	}
	const queue = localcluster.ForbiddenPrefix + "queue"
	return await(ctx, drainTimeout, "queue "+queue+" to be refused", func(ctx context.Context) error {
		s, err := r.native.Open(ctx, "access check", nil)
		if err != nil {
			return err
		}
		defer s.Close(ctx)
		_, done, err := s.DeclareQueue(ctx, clients.Queue{Name: queue, Exclusive: true})
		if done {
			r.history.Violation("the workload's user declared queue %s without permission", queue)
		} else if !errors.Is(err, client.ErrAccessRefused) {
			return errors.Join(errors.New("the declaration was not answered with a refusal"), err)
		}
		return nil
	})
}
