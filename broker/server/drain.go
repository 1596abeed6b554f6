package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/broker/internal/socket/listener"
	"github.com/warrenmq/warren/cluster"
)

const (
	// drainGrace is how long the clients of a drained node have to answer the close of their connection.
	drainGrace = 3 * time.Second
	// drainedLeaderInterval is how often a drained node checks whether it has become the leader.
	drainedLeaderInterval = 2 * time.Second
	// portPollInterval is how often the node checks whether it is ready to open its ports, or whether
	// their clients have left.
	portPollInterval = 10 * time.Millisecond
)

var (
	errDrained      = errors.New("this node is drained; revive or restart it")
	errNotListening = errors.New("this node has not opened its ports yet")
)

// messagingGate says whether the ports for AMQP, MQTT, STOMP and streams listen.
type messagingGate struct {
	mu sync.Mutex // held while the ports open or close, and while the fields below change

	awaitsReady atomic.Bool // see Config.ListenWhenReady
	drained     atomic.Bool
	failed      chan error // capacity 1; receives why a port did not open once the node was ready

	// handingOver has capacity 1, and is full while the drained node transfers its leadership. A second
	// transfer at the same time would fail. It does not depend on mu.
	handingOver chan struct{}
}

func (g *messagingGate) isOpen() bool { return g.whyClosed() == nil }

// whyClosed returns nil while the ports are open.
func (g *messagingGate) whyClosed() error {
	switch {
	case g.drained.Load():
		return errDrained
	case g.awaitsReady.Load():
		return errNotListening
	}
	return nil
}

// messagingListeners returns the listeners that the gate controls.
func (p *clientPorts) messagingListeners() []*listener.Listener {
	return slices.DeleteFunc(append(p.further.sockets(), p.listeners[:]...), func(l *listener.Listener) bool {
		return l == nil || suspendable(l) == nil
	})
}

// isMessaging reports whether the gate controls a listener of the node's report.
func isMessaging(l nodeinfo.Listener) bool {
	return slices.ContainsFunc(portTable[:], func(spec portSpec) bool {
		return spec.messaging && slices.Contains([]string{spec.plainAs, spec.secureAs}, l.Protocol)
	})
}

func suspendable(l *listener.Listener) *listener.Suspendable {
	s, _ := l.Listener.(*listener.Suspendable)
	return s
}

// setMessaging opens or closes the messaging ports. The caller holds gate.mu.
func (p *clientPorts) setMessaging(open bool) (err error) {
	for _, l := range p.messagingListeners() {
		if open {
			err = errors.Join(err, suspendable(l).Resume())
		} else {
			err = errors.Join(err, suspendable(l).Suspend())
		}
	}
	return err
}

// listenWhenReady opens the messaging ports once the node is ready, or returns when ctx ends.
func (s *Server) listenWhenReady(ctx context.Context) {
	for s.caughtUp(ctx) != nil {
		select {
		case <-time.After(portPollInterval):
		case <-ctx.Done():
			return
		}
	}
	g := &s.ports.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	if err := s.ports.setMessaging(!g.drained.Load()); err != nil {
		g.failed <- err
		return
	}
	g.awaitsReady.Store(false)
}

// Drain hands over leadership, and closes the ports for AMQP, MQTT, STOMP and streams, and their connections.
// Native clients move to the other nodes. The node keeps voting. The ports are closed even if Drain
// returns an error, until Revive is called.
func (s *Server) Drain(ctx context.Context) error {
	g := &s.ports.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	g.drained.Store(true)
	err := s.ports.setMessaging(false)
	if len(s.node.Voters()) > 1 {
		if failed := s.handOverDrained(ctx, s.broker.HandOver); failed != nil {
			err = errors.Join(err, fmt.Errorf("the ports are closed, but the node is still the leader: %w", failed))
		}
	}
	s.relay.SetDrained(true)
	s.amqp.amqp091.Interrupt()
	s.amqp.amqp10.Interrupt()
	s.mqtt.Interrupt()
	s.stomp.Interrupt()
	s.stream.Interrupt()
	deadline := time.Now().Add(drainGrace)
	for _, l := range s.ports.messagingListeners() {
		for l.Connections() > 0 && ctx.Err() == nil && time.Now().Before(deadline) {
			time.Sleep(portPollInterval)
		}
		l.CloseConnections()
	}
	return err
}

// handOverDrained calls transfer after any earlier call has ended. It succeeds if the node no longer leads.
func (s *Server) handOverDrained(ctx context.Context, transfer func(context.Context) error) (err error) {
	select {
	case s.ports.gate.handingOver <- struct{}{}:
		err = transfer(cluster.WithTransferReason(ctx, "drain"))
		<-s.ports.gate.handingOver
	case <-ctx.Done():
		err = ctx.Err()
	}
	if !s.node.Leadership().Local {
		return nil
	}
	return err
}

// avoidLeadershipWhileDrained hands over the leaderships that a drained node wins, because native
// clients follow the leader. It returns when ctx ends.
func (s *Server) avoidLeadershipWhileDrained(ctx context.Context) {
	tick := time.NewTicker(drainedLeaderInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if s.ports.gate.drained.Load() && s.broker.Where().Serving {
			s.handOverToUndrained(ctx)
		}
	}
}

func (s *Server) handOverToUndrained(ctx context.Context) {
	asking, cancel := context.WithTimeout(ctx, drainedLeaderInterval)
	defer cancel()
	reports := nodeinfo.Collect(asking, s.node)
	ctx, cancel = context.WithTimeout(ctx, s.config.CloseWithin)
	defer cancel()
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		transfer := func(ctx context.Context) error { return s.broker.HandOverTo(ctx, id) }
		if !reports[id].Drained && s.handOverDrained(ctx, transfer) == nil {
			return
		}
	}
}

// Revive opens the ports that Drain has closed. After an error, the node is still drained.
func (s *Server) Revive() error {
	g := &s.ports.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	if err := s.ports.setMessaging(!g.awaitsReady.Load()); err != nil {
		return errors.Join(err, s.ports.setMessaging(false))
	}
	g.drained.Store(false)
	s.stop.Withdraw()
	s.relay.SetDrained(false)
	return nil
}
