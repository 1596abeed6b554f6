package flow

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cluster"
)

// A connected voter's alarm blocks the leader's publishers, and the reason names the node. A
// follower reports only its own alarm.
func TestLeaderCombinesVoterAlarms(t *testing.T) {
	b := newController(Watermarks{})
	b.alarms.node = "n1"
	b.node = votersNode{list: []string{"s1", "s2"}}
	b.leading = func() bool { return true }
	tell := func(server string, s pressure) (end func()) {
		there, here := net.Pipe()
		heard := make(chan struct{})
		go func() {
			b.receiveAlarms(cluster.Member{NodeID: strings.Replace(server, "s", "n", 1), Server: server}, here)
			close(heard)
		}()
		for range 2 { // the second write returns after the first report was recorded
			if _, err := there.Write(s.encode()); err != nil {
				t.Fatal(err)
			}
		}
		return func() { _ = there.Close(); <-heard }
	}
	full := pressure{reason: "the disk is full", low: Disk, near: true, headroom: 0}
	end := tell("s2", full)
	endStranger := tell("s9", pressure{reason: "not a voter", low: Memory, near: true})
	own := pressure{reason: "memory is gone", low: Memory, near: true, headroom: 7}
	l := b.clusterPressure(own)
	if l.reason != "node 'n1': memory is gone; node 'n2': the disk is full" || l.low.String() != "low on memory & disk" || !l.near || l.headroom != 0 {
		t.Errorf("%+v", l)
	}
	b.leading = func() bool { return false }
	if l := b.clusterPressure(own); l.reason != "node 'n1': memory is gone" || l.low != Memory || l.headroom != 7 {
		t.Errorf("on a follower: got %+v, want only the local alarm", l)
	}
	b.leading = func() bool { return true }
	end()
	endStranger()
	if l := b.clusterPressure(pressure{}); l != (pressure{}) {
		t.Errorf("after the followers disconnected: got %+v, want no pressure", l)
	}
}

type votersNode struct {
	Node
	list []string
}

func (v votersNode) Voters() []string { return v.list }

// A follower reports changes immediately, and reconnects when the connection breaks.
func TestFollowerReportsAlarms(t *testing.T) {
	n := &followerNode{change: make(chan struct{}), dialled: make(chan net.Conn, 1)}
	b := newController(Watermarks{})
	b.node = n
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { b.ReportAlarms(ctx); close(done) }()
	for _, reason := range []string{"", "the disk is full"} {
		b.alarms.setLocal(pressure{reason: reason})
		c := <-n.dialled
		if s, err := readPressure(c); err != nil || s.reason != reason {
			t.Fatalf("%+v, %v", s, err)
		}
		b.alarms.setLocal(pressure{reason: "more " + reason})
		for {
			s, err := readPressure(c)
			if err != nil {
				t.Fatal(err)
			}
			if s.reason == "more "+reason {
				break
			}
		}
		_ = c.Close()
	}
	cancel()
	<-done
}

// followerNode is a Node that follows a leader and passes the test its dialed connections.
type followerNode struct {
	Node
	change  chan struct{}
	dialled chan net.Conn
}

func (n *followerNode) LeadershipChanged() <-chan struct{} { return n.change }
func (n *followerNode) Leadership() cluster.Leadership     { return cluster.Leadership{Server: "leader"} }
func (n *followerNode) DialStream(ctx context.Context, server string, kind cluster.StreamKind) (net.Conn, error) {
	here, there := net.Pipe()
	select {
	case n.dialled <- there:
		return here, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func FuzzReadPressure(f *testing.F) {
	for _, s := range []pressure{{}, {reason: "r", low: Disk, near: true, headroom: 1}, {low: Memory | Disk}} {
		f.Add(s.encode())
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := readPressure(bytes.NewReader(b))
		if err != nil {
			if !errors.Is(err, errMalformedReport) && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Fatal(err)
			}
			return
		}
		if again := s.encode(); !bytes.Equal(again, b[:len(again)]) {
			t.Fatalf("decoded %x and encoded it as %x", b, again)
		}
	})
}
