package nodetest

import (
	"context"
	"errors"
	"testing"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
)

// Process is one run of a node, on any network and disk. Its methods are safe for concurrent use.
type Process struct {
	*server.Server

	cancel context.CancelFunc
	done   chan struct{}
	err    error // valid once done is closed
}

// Launch starts a process, which the caller must stop.
func Launch(config server.Config) (*Process, error) {
	config.Broker.FastDefaultHash = true // a slow hash on every node would dominate short tests
	s, err := server.New(config)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &Process{Server: s, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		p.err = s.Run(ctx)
	}()
	return p, nil
}

// Serve starts a single node and waits until it serves clients. The node stops when the test ends,
// and fails the test if it exits with an error.
func Serve(t testing.TB, config server.Config) *Process {
	t.Helper()
	p, err := Launch(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := StopAll(p); err != nil {
			t.Errorf("the node failed: %v", err)
		}
	})
	Await(t, "the node to serve", func() bool { return p.Serving() || !p.Running() })
	if !p.Running() {
		t.FailNow()
	}
	return p
}

// Loopback configures a single node, n1, with free loopback ports and a temporary directory.
func Loopback(t testing.TB) server.Config {
	const free = "127.0.0.1:0"
	return server.Config{NativeAddr: free, AMQPAddr: free, HTTPAddr: free,
		Cluster: cluster.Config{NodeID: "n1", DataDir: t.TempDir(), RaftAddr: free, GossipAddr: free, BootstrapExpect: 1}}
}

// Serving reports whether the node is the leader and serves clients.
func (p *Process) Serving() bool { return p.Running() && p.Broker().Where().Serving }

// Running reports whether the process has not exited yet.
func (p *Process) Running() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Done is closed when the process has exited.
func (p *Process) Done() <-chan struct{} { return p.done }

// Wait waits until the process has exited, and returns the error of [server.Server.Run].
func (p *Process) Wait() error {
	<-p.done
	return p.err
}

// BeginStop starts a graceful stop.
func (p *Process) BeginStop() { p.cancel() }

// Stop stops the process gracefully, if it runs, and waits for it.
func (p *Process) Stop() { _ = StopAll(p) }

// StopAll stops processes at the same time and returns their errors.
func StopAll(processes ...*Process) (err error) {
	for _, p := range processes {
		p.BeginStop()
	}
	for _, p := range processes {
		err = errors.Join(err, p.Wait())
	}
	return err
}
