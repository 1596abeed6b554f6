package server

import (
	"context"
	"errors"
)

// Ready returns nil when the node can serve clients and counts towards the majority, as
// /healthz/ready reports it. Otherwise the error says what the node is waiting for. Unlike that route,
// it also returns nil after Drain.
func (s *Server) Ready(ctx context.Context) error {
	if err := s.caughtUp(ctx); err != nil {
		return err
	}
	if s.ports.gate.awaitsReady.Load() {
		return errors.New("this node has not opened its ports yet")
	}
	return nil
}

// ready is the check of the health routes.
func (s *Server) ready(ctx context.Context) error {
	if s.ports.gate.drained.Load() {
		return errors.New("this node is drained; revive or restart it")
	}
	return s.Ready(ctx)
}

// caughtUp is like Ready, whether or not the ports are open.
func (s *Server) caughtUp(ctx context.Context) error {
	if err := s.node.Ready(ctx); err != nil {
		return err
	}
	if s.node.Leadership().Local && !s.broker.Where().Serving {
		return errors.New("this node is the new leader and is not serving clients yet")
	}
	if c := &s.config; c.ListenWhenReady && len(s.node.Members()) <= c.Cluster.BootstrapExpect/2 {
		return errors.New("this node's data belongs to a cluster that lacks a majority of the listed nodes; clusters " +
			"never merge, so start the others with empty data directories")
	}
	return s.definitionsReady()
}
