package client_test

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/broker/simulation"
	"github.com/warrenmq/warren/client"
)

const maxMemory = 1 << 30

// simulated is a client of three real nodes that run in virtual time and have a queue "q".
type simulated struct {
	fixture
	cluster    *simulation.Cluster
	memoryUsed atomic.Uint64 // above maxMemory, the nodes block publishers
}

func simulate(t *testing.T, test func(s *simulated), opts ...client.Option) {
	simulateWith(t, func(*server.Config) {}, 2*time.Minute, test, opts...)
}

func simulateWith(t *testing.T, configure func(*server.Config), limit time.Duration, test func(s *simulated),
	opts ...client.Option) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		s := &simulated{fixture: fixture{T: t, ctx: ctx}, cluster: simulation.NewCluster(1, slog.New(slog.DiscardHandler))}
		s.cluster.Configure = func(c *server.Config) {
			c.Broker.Watermarks.MemoryUsed, c.Broker.Watermarks.MaxMemory = s.memoryUsed.Load, maxMemory
			configure(c)
		}
		defer func() {
			s.stopNodes()
			s.cluster.Wait()
			time.Sleep(time.Minute) // lets pending timeouts expire
		}()
		s.startNodes()
		var err error
		s.conn, err = client.Dial(ctx, s.cluster.Addresses(), append(opts, client.WithDialer(s.cluster.Net.Attach("client").Dial))...)
		s.check(err)
		defer s.conn.Close(ctx)
		s.ch, err = s.conn.Channel(ctx)
		s.check(err)
		s.declare("q", nil)
		test(s)
		s.check(ctx.Err())
	})
}

// advance lets a second of virtual time pass.
func (s *simulated) advance() {
	time.Sleep(time.Second)
	s.check(s.ctx.Err())
}

func (s *simulated) startNodes() {
	for i := range simulation.Nodes {
		s.check(s.cluster.Start(i))
	}
}

func (s *simulated) stopNodes() {
	for i := range simulation.Nodes {
		s.check(s.cluster.Stop(i))
	}
}

func (s *simulated) declare(queue string, arguments map[string]any) {
	s.Helper()
	_, err := s.ch.DeclareQueue(s.ctx, client.Queue{Name: queue, Durable: true, Arguments: arguments})
	s.check(err)
}

func (s *simulated) send(queue string, bodies ...string) {
	s.Helper()
	var raw [][]byte
	for _, body := range bodies {
		raw = append(raw, []byte(body))
	}
	s.publish(queue, raw...)
}

// expectReady checks that a queue has exactly these messages and that none is unacknowledged.
func (s *simulated) expectReady(queue string, want ...string) {
	s.Helper()
	var got []string
	for _, m := range s.peek(queue, client.Peek{}) {
		got = append(got, string(m.Body))
		if m.State != client.StateReady {
			s.Errorf("message %q is %s", m.Body, m.State)
		}
	}
	if !slices.Equal(got, want) {
		s.Errorf("queue %s has %q, want %q", queue, got, want)
	}
}
