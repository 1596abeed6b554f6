package gossip

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/internal/resolve"
)

func TestJoinNameIsContactedOnlyWhileItsNodesAreMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lookups atomic.Int32
		log := slog.New(slog.DiscardHandler)
		names := resolve.New(t.Context(), resolve.Options{Logger: log, Spawn: func(f func()) bool { f(); return true },
			Lookup: func(context.Context, string) (ips []netip.Addr, _ error) {
				lookups.Add(1)
				for _, ip := range []string{"fd00::1", "10.0.0.1", "10.0.0.2", "10.0.0.3"} {
					ips = append(ips, netip.MustParseAddr(ip))
				}
				return ips, nil
			}})
		g := &Gossip{log: log, names: names, address: "10.0.0.1:1", alive: map[string]peer.Member{}}
		j, events := newJoiner(g, []string{"all:1"}), delegate{Gossip: g}
		node := func(ip string) *memberlist.Node {
			meta, _ := peer.EncodeMember(peer.Member{NodeID: ip, Server: ip + "@1"})
			return &memberlist.Node{Name: ip, Addr: net.ParseIP(ip), Port: 1, Meta: meta}
		}
		expect := func(wantLookups int32, want ...string) {
			t.Helper()
			got, _ := j.missing(t.Context(), g.view())
			if n := lookups.Swap(0); !slices.Equal(got, want) || n != wantLookups {
				t.Errorf("got %v after %d lookups, want %v after %d", got, n, want, wantLookups)
			}
		}
		events.NotifyJoin(node("10.0.0.1"))
		expect(1, "10.0.0.2:1", "10.0.0.3:1")
		events.NotifyJoin(node("10.0.0.2"))
		expect(1, "10.0.0.3:1")

		// The third node answers, but advertises another of its addresses.
		j.joined["10.0.0.3:1"] = time.Now()
		events.NotifyJoin(node("10.9.0.3"))
		expect(0)
		<-time.After(recheckInterval - time.Second)
		expect(0)

		events.NotifyLeave(node("10.9.0.3"))
		expect(1, "10.0.0.3:1", "10.9.0.3:1")
	})
}

func TestNewRouteIsContactedAgainAlthoughItsNodeIsAMember(t *testing.T) {
	const route = "10.0.0.2:1"
	log := slog.New(slog.DiscardHandler)
	names := resolve.New(t.Context(), resolve.Options{Logger: log, Spawn: func(f func()) bool { f(); return true }})
	g := &Gossip{log: log, names: names, address: "10.0.0.1:1", alive: map[string]peer.Member{
		"a": {NodeID: "a", Gossip: "10.0.0.1:1"}, "b": {NodeID: "b", Gossip: "127.0.1.1:1"}}}
	j := newJoiner(g, []string{route})
	contacts := 0
	for range 10 {
		addresses, _ := j.missing(t.Context(), g.view())
		if slices.Contains(addresses, route) {
			contacts++
			j.joined[route] = time.Now()
		}
		j.updateRoutes(addresses, make([]error, len(addresses)))
	}
	// The first contact finds the route. The others carry the suspicion and its denial.
	if contacts != 3 {
		t.Errorf("the route was contacted %d times, want 3", contacts)
	}
}
