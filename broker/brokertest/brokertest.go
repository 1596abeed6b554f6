package brokertest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
)

const (
	freePort     = "127.0.0.1:0"
	startTimeout = time.Minute
)

// Broker is a running broker. Its methods are safe for concurrent use.
type Broker struct {
	server *server.Server
	close  func() error
}

// Start returns a broker that is ready for clients, and closes it when the test and its subtests
// have finished. The test fails if the broker cannot start or stops with an error.
func Start(t testing.TB) *Broker {
	t.Helper()
	b, err := New()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	return b
}

// New is like [Start], but for code without a [testing.TB], such as TestMain or an example. The
// caller must call [Broker.Close].
func New() (*Broker, error) {
	dir, err := os.MkdirTemp("", "warren-brokertest-")
	if err != nil {
		return nil, fmt.Errorf("brokertest: create the data directory: %w", err)
	}
	s, err := server.New(config(dir))
	if err != nil {
		return nil, fmt.Errorf("brokertest: %w", errors.Join(err, os.RemoveAll(dir)))
	}
	running, stop := context.WithCancel(context.Background())
	result := make(chan error, 1)
	go func() {
		defer stop()
		result <- s.Run(running)
	}()
	b := &Broker{server: s, close: sync.OnceValue(func() error {
		stop()
		if err := errors.Join(<-result, os.RemoveAll(dir)); err != nil {
			return fmt.Errorf("brokertest: %w", err)
		}
		return nil
	})}
	if err := b.waitReady(running); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return b, nil
}

// config returns the configuration of a test broker. It sets no memory or disk alarm thresholds,
// because the heap and the disk are shared with the test.
func config(dir string) server.Config {
	return server.Config{
		NativeAddr: freePort, AMQPAddr: freePort, HTTPAddr: freePort,
		CloseWithin: time.Second, // limits the wait for clients that the test left connected
		Cluster: cluster.Config{
			DataDir: dir, BootstrapExpect: 1, RaftAddr: freePort, GossipAddr: freePort,
			SegmentBytes: 4 << 20,   // small, because log segments are preallocated
			DiskTimeout:  time.Hour, // a busy machine or a breakpoint must not stop the broker
		},
	}
}

func (b *Broker) waitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	poll := time.NewTicker(2 * time.Millisecond)
	defer poll.Stop()
	for !b.server.Broker().Where().Serving || !b.server.Node().CaughtUp() {
		select {
		case <-poll.C:
		case <-ctx.Done():
			return fmt.Errorf("brokertest: the broker did not become ready: %w", ctx.Err())
		}
	}
	return nil
}

// NativeAddr returns the host:port to pass to client.Dial.
func (b *Broker) NativeAddr() string { return b.server.NativeAddr() }

// AMQPURL returns the URL for AMQP 0-9-1 clients: amqp://guest:guest@host:port/.
func (b *Broker) AMQPURL() string { return "amqp://guest:guest@" + b.server.AMQPAddr() + "/" }

// HTTPURL returns the base URL of the management API, health checks and metrics: http://host:port.
// The management API requires basic authentication.
func (b *Broker) HTTPURL() string { return "http://" + b.server.HTTPAddr() }

// Close disconnects all clients, stops the broker and removes its data. If the broker had failed,
// Close returns the cause. Later calls return the same result.
func (b *Broker) Close() error { return b.close() }
