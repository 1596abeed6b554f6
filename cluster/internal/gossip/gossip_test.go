package gossip

import (
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/cluster/loopback"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

// The metadata grows by the cluster ID when the node joins. If it no longer fit, peers would never
// learn that ID, so the check must happen at startup.
func TestMetadataReservesSpaceForClusterID(t *testing.T) {
	self := peer.Member{NodeID: "n", Server: "n@0123456789abcdef"}
	for {
		meta, err := peer.EncodeMember(self)
		if err != nil {
			t.Fatal(err)
		}
		if len(meta) == maxMeta {
			break
		}
		self.Raft += "r"
	}
	g, err := Start(self, Options{Addr: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)})
	if err == nil {
		_ = g.Close()
	}
	if err == nil || !strings.Contains(err.Error(), "use shorter IDs and addresses") {
		t.Errorf("got error %v, want a size limit error", err)
	}
}

// A container gets a new address at every start. Retrying every former address would delay the
// healing of a partition by seconds each.
func TestMissingNodeIsRetriedAtLastAddress(t *testing.T) {
	g := &Gossip{log: slog.New(slog.DiscardHandler), changed: make(chan struct{}, 1), alive: map[string]peer.Member{}}
	j := newJoiner(g, []string{"10.1.0.1:1"})
	missing := func() ([]string, bool) {
		v := g.view()
		addresses, _ := j.missing(t.Context(), v)
		return addresses, v.alone()
	}
	visit := func(id, address string) {
		meta, err := peer.EncodeMember(peer.Member{NodeID: id, Server: id + "@" + address})
		if err != nil {
			t.Fatal(err)
		}
		n := &memberlist.Node{Name: id + address, Addr: net.ParseIP(address), Port: 1, Meta: meta}
		delegate{Gossip: g}.NotifyJoin(n)
		missing()
		delegate{Gossip: g}.NotifyLeave(n)
	}
	for i := range 9 {
		visit("n2", fmt.Sprintf("10.0.0.%d", i))
	}
	if got, alone := missing(); !slices.Equal(got, []string{"10.0.0.8:1", "10.1.0.1:1"}) || !alone {
		t.Errorf("got %v, alone %t; want the last address and the join address, alone", got, alone)
	}
	// A node without a configured ID also gets a new ID at every start.
	for i := range 2 * maxSeen {
		visit(fmt.Sprint("node-", i), fmt.Sprintf("10.0.1.%d", i))
	}
	if got, _ := missing(); len(got) != maxSeen+1 || !slices.Contains(got, fmt.Sprintf("10.0.1.%d:1", 2*maxSeen-1)) {
		t.Errorf("got %d addresses, want maxSeen+1 including the newest: %v", len(got), got)
	}
}

// logBuffer collects log output. It is safe for concurrent use.
type logBuffer struct {
	mu sync.Mutex // guards b
	b  strings.Builder
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logBuffer) has(s string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.b.String(), s)
}

// Machines cloned after the first start share one server ID, and would silently wait for more
// nodes.
func TestClonedDataDirectoryIsLogged(t *testing.T) {
	t.Parallel()
	addresses, err := loopback.Addresses(2)
	if err != nil {
		t.Fatal(err)
	}
	logs := make([]logBuffer, 2)
	for i, a := range addresses {
		g, err := Start(peer.Member{NodeID: "n1", Server: "n1@1", Boots: 2}, Options{Addr: a, Join: addresses, Logger: slog.New(slog.NewTextHandler(&logs[i], nil))})
		if err != nil {
			t.Fatal(err)
		}
		defer g.Close()
	}
	timeout := time.After(time.Minute)
	for !logs[0].has("copies of the same") && !logs[1].has("copies of the same") {
		select {
		case <-time.After(2 * time.Millisecond):
		case <-timeout:
			t.Fatal("neither node logged a warning")
		}
	}
}

func TestLongVersionDoesNotPreventGossip(t *testing.T) {
	const version = "v0.0.0-20260102030405-0123456789ab+dirty"
	short := peer.Member{NodeID: "n1", Server: "n1@1", Version: "devel", ClusterID: strings.Repeat("c", clusterIDBytes)}
	full := short // padded below until its metadata, with the short version, reaches the limit
	for meta := []byte(nil); len(meta) < maxMeta; meta, _ = peer.EncodeMember(full) {
		full.Raft += "h"
	}
	for gossiped, joined := range map[string]peer.Member{version: short, "": full} {
		joined.Version = version
		fresh := joined
		fresh.ClusterID = ""
		g, err := Start(fresh, Options{Addr: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		defer g.Close()
		if err := g.Update(joined); err != nil {
			t.Fatal(err)
		}
		want := joined
		want.Version = gossiped
		if got, err := peer.DecodeMember((delegate{Gossip: g}).NodeMeta(maxMeta)); err != nil || got != want {
			t.Errorf("gossiped %+v (%v), want %+v", got, err, want)
		}
	}
}
func TestEncodedMemberFitsMemberlistLimit(t *testing.T) {
	m := longMember()
	b, err := peer.EncodeMember(m)
	if err != nil || len(b) > maxMeta {
		t.Fatalf("got %d bytes, error %v; want at most memberlist's limit", len(b), err)
	}
	if restarted, err := peer.DecodeMember(b); err != nil || restarted != m {
		t.Errorf("decoded %+v, error %v; want the original member", restarted, err)
	}
}

func longMember() peer.Member {
	return peer.Member{NodeID: strings.Repeat("n", 63), Server: strings.Repeat("n", 63) + "@0123456789abcdef", ClusterID: "0123456789abcdef",
		Raft: "broker-1.warren.example.internal:5680", Gossip: "broker-1.warren.example.internal:5690", Version: "v1.2.3-rc.4+0123456789",
		Clients: peer.Addresses{
			Native: "broker-1.warren.example.internal:5670",
			AMQP:   "broker-1.warren.example.internal:5672",
			HTTP:   "broker-1.warren.example.internal:15672",
		},
		Commands: 7, Boots: 12, Empty: true}
}
