package term

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

// streamClock carries the leader's proposer.Clock.Timestamp and, in reply, the member's wall clock.
// Each is 8 bytes of Unix µs.
const streamClock cluster.StreamKind = 26

const (
	clockTimeout = 2 * time.Second        // for reading the voters' clocks
	clockRetry   = 100 * time.Millisecond // between attempts to reach a voter, which may be starting
)

// ClockNode is the part of the Raft node that WallClocks uses.
type ClockNode interface {
	Self() cluster.Member
	Members() []cluster.Member
	HandleStream(kind cluster.StreamKind, handler func(from cluster.Member, c net.Conn))
	DialStream(ctx context.Context, server string, kind cluster.StreamKind) (net.Conn, error)
}

// WallClocks lets a leader read the voters' wall clocks, and answers for this node. Safe for
// concurrent use after Attach.
type WallClocks struct {
	node  ClockNode
	clock *proposer.Clock

	mu        sync.Mutex
	timestamp time.Time // the last one that a leader sent; guarded by mu
	heard     time.Time // when it arrived; guarded by mu
}

// Attach starts to answer leaders.
func (w *WallClocks) Attach(node ClockNode, clock *proposer.Clock) {
	w.node, w.clock = node, clock
	node.HandleStream(streamClock, func(_ cluster.Member, c net.Conn) {
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(clockTimeout))
		var micros int64
		if binary.Read(c, binary.BigEndian, &micros) == nil {
			w.note(time.UnixMicro(micros))
			_ = binary.Write(c, binary.BigEndian, clock.Wall().UnixMicro())
		}
	})
}

func (w *WallClocks) note(timestamp time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !timestamp.IsZero() {
		w.timestamp, w.heard = timestamp, time.Now()
	}
}

// Offset returns how far the cluster's timestamps are ahead of this node's wall clock, or 0 if no
// leader has told it.
func (w *WallClocks) Offset() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.heard.IsZero() {
		return 0
	}
	return w.timestamp.Add(time.Since(w.heard)).Sub(w.clock.Wall())
}

// read asks the other voters for their wall clocks until the readings are enough, all have answered
// or clockTimeout has passed.
func (w *WallClocks) read(ctx context.Context, enough func(proposer.Readings) bool) proposer.Readings {
	var work sync.WaitGroup
	defer work.Wait()
	ctx, cancel := context.WithTimeout(ctx, clockTimeout)
	defer cancel()
	members, r := w.node.Members(), proposer.Readings{Voters: 1}
	answers := make(chan proposer.Reading, len(members)) // never closed
	for _, m := range members {
		if !m.Voter || m.Server == w.node.Self().Server {
			continue
		}
		r.Voters++
		work.Go(func() {
			for pause := clockRetry; ctx.Err() == nil; pause *= 2 {
				if reading, err := w.ask(ctx, m); err == nil {
					answers <- reading
					return
				}
				select {
				case <-time.After(pause):
				case <-ctx.Done():
				}
			}
		})
	}
	for len(r.Others) < r.Voters-1 && !enough(r) && ctx.Err() == nil {
		select {
		case reading := <-answers:
			r.Others = append(r.Others, reading)
		case <-ctx.Done():
		}
	}
	return r
}

func (w *WallClocks) ask(ctx context.Context, m cluster.Member) (r proposer.Reading, _ error) {
	if node, ok := w.node.(nodeinfo.Cluster); ok && m.Commands < fsm.LevelClockOffset {
		return w.askOlderRelease(ctx, node, m)
	}
	c, err := w.node.DialStream(ctx, m.Server, streamClock)
	if err != nil {
		return r, err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })()
	r.Asked = time.Now()
	micros := w.clock.Timestamp().UnixMicro()
	if err = binary.Write(c, binary.BigEndian, micros); err == nil {
		err = binary.Read(c, binary.BigEndian, &micros)
	}
	r.Wall, r.Answered = time.UnixMicro(micros), time.Now()
	return r, err
}

// askOlderRelease takes the time from a member's report. Release 0.1.0 has none, and counts as agreeing.
func (w *WallClocks) askOlderRelease(ctx context.Context, node nodeinfo.Cluster, m cluster.Member) (proposer.Reading, error) {
	asked := time.Now()
	data, err := node.Describe(ctx, m.Server)
	report := nodeinfo.Report{Time: w.clock.Wall()}
	if err == nil {
		err = json.Unmarshal(data, &report)
	} else if errors.Is(err, errors.ErrUnsupported) && m.Commands == 0 && m.Version != "" {
		err = nil
	}
	return proposer.Reading{Wall: report.Time, Asked: asked, Answered: time.Now()}, err
}
