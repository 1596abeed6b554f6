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
	controller := newController(Watermarks{})
	controller.alarms.node = "n1"
	controller.node = votersNode{list: []string{"s1", "s2"}}
	controller.leading = func() bool { return true }
	connect := func(server string, s pressure) (end func()) {
		there, here := net.Pipe()
		done := make(chan struct{})
		go func() {
			controller.receiveAlarms(cluster.Member{NodeID: strings.Replace(server, "s", "n", 1), Server: server}, here)
			close(done)
		}()
		for range 2 { // the second write returns after the first report was recorded
			if _, err := there.Write(s.encode()); err != nil {
				t.Fatal(err)
			}
		}
		return func() { _ = there.Close(); <-done }
	}
	full := pressure{reason: "the disk is full", low: Disk, near: true, headroom: 0}
	end := connect("s2", full)
	endNonVoter := connect("s9", pressure{reason: "not a voter", low: Memory, near: true})
	own := pressure{reason: "memory is full", low: Memory, near: true, headroom: 7}
	p := controller.clusterPressure(own)
	if p.reason != "node 'n1': memory is full; node 'n2': the disk is full" ||
		p.low.String() != "low on memory & disk" || !p.near || p.headroom != 0 {
		t.Errorf("unexpected pressure: %+v", p)
	}
	controller.leading = func() bool { return false }
	if p := controller.clusterPressure(own); p.reason != "node 'n1': memory is full" ||
		p.low != Memory || p.headroom != 7 {
		t.Errorf("on a follower: got %+v, want only the local alarm", p)
	}
	controller.leading = func() bool { return true }
	end()
	endNonVoter()
	if p := controller.clusterPressure(pressure{}); p != (pressure{}) {
		t.Errorf("after the followers disconnected: got %+v, want no pressure", p)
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
	controller := newController(Watermarks{})
	controller.node = n
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { controller.ReportAlarms(ctx); close(done) }()
	for _, reason := range []string{"", "the disk is full"} {
		controller.alarms.setLocal(pressure{reason: reason})
		c := <-n.dialled
		if s, err := readPressure(c); err != nil || s.reason != reason {
			t.Fatalf("got report %+v and error %v", s, err)
		}
		controller.alarms.setLocal(pressure{reason: "more " + reason})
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
	for _, s := range []pressure{{}, {reason: "r", low: Disk, near: true, headroom: 1}, {low: Memory | Disk}, {budget: 2, backlog: 1}} {
		f.Add(s.encode())
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		s, err := readPressure(bytes.NewReader(data))
		if err != nil {
			if !errors.Is(err, errMalformedReport) && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Fatal(err)
			}
			return
		}
		if again := s.encode(); !bytes.Equal(again, data[:len(again)]) {
			t.Fatalf("decoded %x and encoded it as %x", data, again)
		}
	})
}
