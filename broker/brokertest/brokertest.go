package brokertest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
)

var errClosed = errors.New("the broker is closed")

// Broker is a node: either a broker on its own, or a member of a [Cluster]. Its addresses never
// change. Its methods are safe for concurrent use.
type Broker struct {
	cluster *Cluster
	config  server.Config

	// The cluster's mu guards the following fields.
	run      *run // nil while the node is stopped
	closed   bool
	closeErr error
}

// run is a node from one start to the next stop.
type run struct {
	*server.Server
	stop context.CancelFunc
	done chan struct{}
	err  error // the result of Run; valid once done is closed
}

// Start returns a broker that is ready for clients, and closes it when the test and its subtests
// have finished. The test fails if the broker cannot start or stops with an error.
func Start(t testing.TB) *Broker {
	t.Helper()
	return startForTest(t, 1).nodes[0]
}

// New is like [Start], but for code without a [testing.TB], such as TestMain or an example. The
// caller must call [Broker.Close].
func New() (*Broker, error) {
	c, err := newCluster(1)
	if err != nil {
		return nil, err
	}
	return c.nodes[0], nil
}

// newConfig creates a node's data directory and reserves its addresses. It sets no memory or disk
// alarm thresholds, because the heap and the disk are shared with the test.
func newConfig(id string, voters int) (server.Config, error) {
	dir, err := os.MkdirTemp("", "warren-brokertest-")
	if err != nil {
		return server.Config{}, fmt.Errorf("create the data directory: %w", err)
	}
	c := server.Config{
		CloseWithin:       time.Second, // limits the wait for clients that the test left connected
		NodePortsIfNeeded: true,
		Cluster: cluster.Config{
			NodeID: id, DataDir: dir, BootstrapExpect: voters,
			SegmentBytes: 4 << 20,   // small, because log segments are preallocated
			DiskTimeout:  time.Hour, // a busy machine or a breakpoint must not stop the broker
		},
	}
	if voters > 1 { // twice the default, so that a busy machine causes fewer elections
		c.Cluster.Timing.Heartbeat = time.Second
	}
	if err := reserveAddresses(&c); err != nil {
		return server.Config{}, errors.Join(err, os.RemoveAll(dir))
	}
	return c, nil
}

// NativeAddr returns the host:port to pass to client.Dial.
func (b *Broker) NativeAddr() string { return b.config.NativeAddr }

// AMQPURL returns the URL for AMQP 0-9-1 clients: amqp://guest:guest@host:port/.
func (b *Broker) AMQPURL() string { return "amqp://guest:guest@" + b.config.AMQPAddr + "/" }

// HTTPURL returns the base URL of the management API, health checks and metrics: http://host:port.
// The management API requires basic authentication.
func (b *Broker) HTTPURL() string { return "http://" + b.config.HTTPAddr }

// Stop shuts the node down gracefully, and keeps its data. Its clients are disconnected, and new
// connections are refused until [Broker.Restart]. The leader of a cluster first transfers its
// leadership. If the node had failed, Stop returns the cause. It does nothing to a stopped node.
func (b *Broker) Stop() error {
	b.cluster.mu.Lock()
	defer b.cluster.mu.Unlock()
	return wrap(b.stop())
}

// Restart stops the node if it is running, and starts it with the same data and addresses. It
// returns when the node is ready for clients. While most nodes of a cluster are stopped, none can be
// ready, so Restart then returns as soon as the node listens.
func (b *Broker) Restart() error {
	c := b.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	if b.closed {
		return wrap(errClosed)
	}
	if err := b.stop(); err != nil {
		return wrap(err)
	}
	if err := b.start(); err != nil || !c.hasMajority() {
		return wrap(err)
	}
	return wrap(c.await("the node to become ready", c.checkReady))
}

// Close disconnects all clients, stops the broker and removes its data. If the broker had failed,
// Close returns the cause. Later calls return the same result.
func (b *Broker) Close() error {
	b.cluster.mu.Lock()
	defer b.cluster.mu.Unlock()
	return b.close()
}

func (b *Broker) start() error {
	ports.RLock()
	s, err := server.New(b.config)
	ports.RUnlock()
	if err != nil {
		return err
	}
	running, stop := context.WithCancel(context.Background())
	r := &run{Server: s, stop: stop, done: make(chan struct{})}
	go func() {
		defer close(r.done)
		r.err = s.Run(running)
	}()
	b.run = r
	return nil
}

func (b *Broker) stop() error {
	r := b.run
	if r == nil {
		return nil
	}
	b.run = nil
	r.stop()
	<-r.done
	return r.err
}

func (b *Broker) close() error {
	if !b.closed {
		b.closed = true
		b.closeErr = wrap(errors.Join(b.stop(), os.RemoveAll(b.config.Cluster.DataDir)))
		releaseAddresses(&b.config)
	}
	return b.closeErr
}

// wrap names the package in an error, which may be nil.
func wrap(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("brokertest: %w", err)
}
