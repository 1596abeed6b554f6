package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
)

// Ready returns nil when the node can serve clients and counts towards the majority, as
// /healthz/ready reports it. Otherwise the error says what the node is waiting for. Unlike that route,
// it also returns nil after Drain.
func (s *Server) Ready(ctx context.Context) error {
	if err := s.caughtUp(ctx); err != nil {
		return err
	}
	if s.ports.gate.awaitsReady.Load() {
		return errNotListening
	}
	return nil
}

// ready is the check of the health routes.
func (s *Server) ready(ctx context.Context) error {
	if s.ports.gate.drained.Load() {
		return errDrained
	}
	return s.Ready(ctx)
}

// caughtUp is like Ready, whether or not the ports are open.
func (s *Server) caughtUp(ctx context.Context) error {
	if err := s.node.Ready(ctx); err != nil {
		return err
	}
	if problems := s.minorityOfList(); problems != nil {
		return errors.New(problems[0].Summary + "; " + problems[0].Advice)
	}
	if s.node.Leadership().Local && !s.broker.Where().Serving {
		return errors.New("this node is the new leader and is not serving clients yet")
	}
	return s.definitionsReady()
}

// minorityOfList reports a cluster that must not serve clients; see cluster.Node.IsMinorityOfList.
func (s *Server) minorityOfList() []nodeinfo.Problem {
	c := &s.config.Cluster
	if !s.running.Load() || !s.node.IsMinorityOfList() {
		return nil
	}
	members, totals := len(s.node.Members()), s.machine.Totals()
	return []nodeinfo.Problem{{Critical: true, Runbook: "a-node-is-not-ready",
		Summary: fmt.Sprintf("the cluster of node %s has only %d of the %d listed nodes, with %d queues and %d messages",
			s.node.Self().NodeID, members, c.BootstrapExpect, totals.Queues, totals.Messages),
		Advice: "it adds the others once they all run and are empty; clusters never merge, so if another node has data too, " +
			"keep the cluster with your messages, and move the other data directory away"}}
}

// shrunkenCluster reports a cluster that serves although most of its listed nodes have left.
func (s *Server) shrunkenCluster() []nodeinfo.Problem {
	c := &s.config.Cluster
	if c.ListedAs == nil || !s.running.Load() || !s.node.Leadership().Local || s.node.IsMinorityOfList() {
		return nil
	}
	members := len(s.node.Members())
	if members > c.BootstrapExpect/2 {
		return nil
	}
	return []nodeinfo.Problem{{Summary: fmt.Sprintf("the cluster has shrunk to %d of the %d listed nodes", members, c.BootstrapExpect),
		Advice: "start the others without data, or take them out of the list"}}
}

// requireMajorityOfList keeps a leader from serving while minorityOfList reports its cluster. It then
// accepts no message on any port and runs no link, so that an operator may discard its data.
func (s *Server) requireMajorityOfList() {
	next := s.config.Broker.Prepare
	s.config.Broker.Prepare = func(ctx context.Context, i *broker.Importer, cold bool) error {
		for s.minorityOfList() != nil {
			select {
			case <-time.After(portPollInterval):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if next == nil {
			return nil
		}
		return next(ctx, i, cold)
	}
}
