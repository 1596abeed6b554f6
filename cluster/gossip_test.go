package cluster

import (
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/memberlist"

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
	g, err := newGossip(Config{GossipAddr: "127.0.0.1:0"}, self, slog.New(slog.DiscardHandler))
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
	g := &gossip{log: slog.New(slog.DiscardHandler), join: []string{"n1:1"}, changed: make(chan struct{}, 1), alive: map[string]peer.Member{}}
	visit := func(id, address string) {
		meta, err := peer.EncodeMember(peer.Member{NodeID: id, Server: id + "@" + address})
		if err != nil {
			t.Fatal(err)
		}
		n := &memberlist.Node{Name: id + address, Addr: net.ParseIP(address), Port: 1, Meta: meta}
		g.NotifyJoin(n)
		g.missing()
		g.NotifyLeave(n)
	}
	for i := range 9 {
		visit("n2", fmt.Sprintf("10.0.0.%d", i))
	}
	if got, alone := g.missing(); !slices.Equal(got, []string{"10.0.0.8:1", "n1:1"}) || !alone {
		t.Errorf("got %v, alone %t; want the last address and the join address, alone", got, alone)
	}
	// A node without a configured ID also gets a new ID at every start.
	for i := range 2 * maxSeen {
		visit(fmt.Sprint("node-", i), fmt.Sprintf("10.0.1.%d", i))
	}
	if got, _ := g.missing(); len(got) != maxSeen+1 || !slices.Contains(got, fmt.Sprintf("10.0.1.%d:1", 2*maxSeen-1)) {
		t.Errorf("got %d addresses, want maxSeen+1 including the newest: %v", len(got), got)
	}
}

// logBuffer collects log output. It is safe for concurrent use.
type logged struct {
	mu sync.Mutex // guards b
	b  strings.Builder
}

func (l *logged) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logged) has(s string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.b.String(), s)
}

// Machines cloned after the first start share one server ID, and would silently wait for more
// nodes.
func TestClonedDataDirectoryIsLogged(t *testing.T) {
	t.Parallel()
	addresses := freeAddresses(t, 2)
	logs := make([]logged, 2)
	for i, a := range addresses {
		g, err := newGossip(Config{GossipAddr: a, Join: addresses}, peer.Member{NodeID: "n1", Server: "n1@1", Boots: 2}, slog.New(slog.NewTextHandler(&logs[i], nil)))
		if err != nil {
			t.Fatal(err)
		}
		defer g.Close()
	}
	eventually(t, "a warning from either node", func() bool { return logs[0].has("copies of the same") || logs[1].has("copies of the same") })
}
