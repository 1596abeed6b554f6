// Package historysync copies the traffic history between nodes, outside the log, so that it outlives
// the leader that measured it.
//
// Each request has its own stream. It carries the asker's traffic.Versions and, in reply, the periods
// that the asker lacks, all in msgpack. The only goroutine is the caller of Run.
package historysync

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

const (
	streamHistory cluster.StreamKind = 32

	firstRetry = 50 * time.Millisecond // a node that has just started may not know its peers yet

	// timeout limits one request. The next one continues after the last complete period.
	timeout         = 5 * time.Second
	maxRequestBytes = 1 << 20
	maxReplyBytes   = 64 << 20
)

// Node reaches the other nodes. *cluster.Node implements it.
type Node interface {
	Self() cluster.Member
	Members() []cluster.Member
	Leadership() cluster.Leadership
	LeadershipChanged() <-chan struct{}
	HandleStream(cluster.StreamKind, func(cluster.Member, net.Conn))
	DialStream(ctx context.Context, server string, kind cluster.StreamKind) (net.Conn, error)
}

// Serve answers the requests of other nodes from h.
func Serve(node Node, h *traffic.History) {
	node.HandleStream(streamHistory, func(_ cluster.Member, c net.Conn) {
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(timeout))
		var has traffic.Versions
		if msgpack.NewDecoder(io.LimitReader(c, maxRequestBytes)).Decode(&has) != nil {
			return
		}
		out := bufio.NewWriter(c)
		encoder := msgpack.NewEncoder(out)
		encoder.UseCompactInts(true)
		for _, p := range h.After(has) {
			if encoder.Encode(&p) != nil {
				return
			}
		}
		_ = out.Flush() // the other node asks again
	})
}

// Run adds what other nodes have to h, until ctx ends. A follower keeps asking the leader. A leader asks
// each member once, because it may have restarted, or missed the last samples of its predecessor. Both
// begin as soon as the leader is known, since a rolling restart may be about to stop the next node.
func Run(ctx context.Context, node Node, h *traffic.History) {
	for ctx.Err() == nil {
		copyUntil(ctx, node.LeadershipChanged(), node, h)
	}
}

// copyUntil does the work of Run for one leadership.
func copyUntil(ctx context.Context, changed <-chan struct{}, node Node, h *traffic.History) {
	answered := map[string]bool{}
	for retry := firstRetry; ; retry = min(2*retry, 2*traffic.Interval) {
		l, complete := node.Leadership(), true
		for _, m := range node.Members() {
			wanted := m.Server == l.Server || l.Local && !answered[m.Server]
			if wanted && m.Server != node.Self().Server {
				answered[m.Server] = m.Commands >= fsm.LevelHistorySync && fetch(ctx, node, m.Server, h) == nil
				complete = complete && answered[m.Server]
			}
		}
		wait := traffic.NextSample(time.Now()) + traffic.Interval/5 // just after a sample
		if !complete {
			wait = min(wait, retry)
		}
		select {
		case <-time.After(wait):
		case <-changed:
			return
		case <-ctx.Done():
			return
		}
	}
}

func fetch(ctx context.Context, node Node, server string, h *traffic.History) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, err := node.DialStream(ctx, server, streamHistory)
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	request, err := msgpack.Marshal(h.Versions())
	if err != nil {
		return err
	}
	if _, err := c.Write(request); err != nil {
		return err
	}
	for decoder := msgpack.NewDecoder(io.LimitReader(c, maxReplyBytes)); ; {
		if _, err := decoder.PeekCode(); errors.Is(err, io.EOF) {
			return nil
		}
		var p traffic.Period
		if err := decoder.Decode(&p); err != nil {
			return err
		}
		h.Merge(p)
	}
}
