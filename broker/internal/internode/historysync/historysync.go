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
)

const (
	streamHistory cluster.StreamKind = 32
	// firstLevel is the highest feature level of the first release that serves the stream.
	firstLevel = 25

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
// each member once, because it may have restarted, or missed the last samples of its predecessor.
func Run(ctx context.Context, node Node, h *traffic.History) {
	asked := map[string]bool{} // the members that have answered this node as the leader of term
	var term uint64
	for {
		select {
		case <-time.After(traffic.NextSample(time.Now()) + traffic.Interval/5): // just after a sample
		case <-ctx.Done():
			return
		}
		l := node.Leadership()
		if l.Term != term {
			term = l.Term
			clear(asked)
		}
		for _, m := range node.Members() {
			wanted := m.Server == l.Server || l.Local && !asked[m.Server]
			if wanted && m.Server != node.Self().Server && m.Commands >= firstLevel {
				asked[m.Server] = fetch(ctx, node, m.Server, h) == nil
			}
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
