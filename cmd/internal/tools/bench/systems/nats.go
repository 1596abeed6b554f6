package systems

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/tools/bench"
)

// NATS returns a JetStream cluster with three file-backed replicas per stream. With these default
// settings it confirms messages before they reach the disk, and calls fsync every two minutes.
func NATS() (System, error) { return nats("nats", false) }

// SyncedNATS is like NATS, but calls fsync before confirming each message.
func SyncedNATS() (System, error) { return nats("nats-synced", true) }

func nats(name string, synced bool) (System, error) {
	server, found := findProgram("nats-server", os.ExpandEnv("$HOME/go/bin/nats-server"))
	if !found {
		return System{}, errors.New("NATS is not installed: go install github.com/nats-io/nats-server/v2@latest")
	}
	return System{Name: name, start: func(ctx context.Context, delays Delays) (*Cluster, error) {
		c, err := newCluster(name, delays)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, startTimeout)
		defer cancel()
		if err := startNATS(ctx, c, server, synced); err != nil {
			c.Stop()
			return nil, fmt.Errorf("start NATS: %w", err)
		}
		return c, nil
	}}, nil
}

func startNATS(ctx context.Context, c *Cluster, server string, synced bool) error {
	addresses, err := loopback.Addresses(2 * Size)
	if err != nil {
		return err
	}
	clients, routes := addresses[:Size], addresses[Size:]
	sync := ""
	if synced {
		sync = ", sync_interval: always"
	}
	for i := range Size {
		name := fmt.Sprintf("nats%d", i+1)
		config := fmt.Sprintf("server_name: %s\nlisten: %q\njetstream {store_dir: data%s}\ncluster {name: bench, listen: %q, routes: [%s]}\n",
			name, clients[i], sync, routes[i], `"nats://`+strings.Join(routes, `", "nats://`)+`"`)
		p, err := c.newProcess(name, server, []string{"--config", "nats.conf"}, nil, map[string]string{"nats.conf": config})
		if err != nil {
			return err
		}
		c.nodes = append(c.nodes, p)
		if err := p.Start(); err != nil {
			return err
		}
	}
	for i, p := range c.nodes {
		if err := awaitListening(ctx, p, clients[i]); err != nil {
			return err
		}
	}
	protocol := &bench.NATS{Servers: clients, Replicas: Size}
	c.Protocol = protocol
	c.leader = func(ctx context.Context, queue string) (*localcluster.Process, error) {
		name, err := protocol.Leader(ctx, queue)
		if err != nil {
			return nil, err
		}
		return c.find(name)
	}
	return protocol.Ready(ctx)
}
