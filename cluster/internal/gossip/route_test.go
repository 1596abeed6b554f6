package gossip

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"runtime"
	"strings"
	"testing"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/internal/resolve"
	"github.com/warrenmq/warren/cluster/loopback"
)

// Each host resolves its own name to an address that the others cannot use, as with Debian's hosts
// file or behind address translation. The third node is missing from the others' lists.
func TestNodesThatAdvertiseAnUnusableAddressStayMembers(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has many loopback addresses")
	}
	t.Parallel()
	free, err := loopback.Addresses(1)
	if err != nil {
		t.Fatal(err)
	}
	port, network := strings.TrimPrefix(free[0], "127.0.0.1"), fmt.Sprintf("127.%d.%d.", 1+rand.IntN(250), rand.IntN(250))
	log := slog.New(slog.DiscardHandler)
	var nodes []*Gossip
	for _, n := range []string{"1", "2", "3"} {
		host := "mq" + n
		names := resolve.New(t.Context(), resolve.Options{Logger: log, Spawn: func(f func()) bool { f(); return true },
			Lookup: func(_ context.Context, name string) ([]netip.Addr, error) {
				if name == host {
					return []netip.Addr{netip.MustParseAddr(network + "99")}, nil
				}
				return []netip.Addr{netip.MustParseAddr(network + strings.TrimPrefix(name, "mq"))}, nil
			}})
		g, err := Start(peer.Member{NodeID: host, Server: host + "@1", Raft: host + ":1"}, Options{Addr: network + n + port,
			Advertise: host + port, Join: []string{"mq1" + port, "mq2" + port}, Names: names, Logger: log})
		if err != nil {
			t.Fatal(err)
		}
		defer g.Close()
		nodes = append(nodes, g)
	}
	for _, g := range nodes {
		eventually(t, "three members at three addresses", func() bool { return len(g.view().members) == 3 })
		for _, other := range nodes {
			advertised := netip.MustParseAddrPort(other.Address())
			to := &memberlist.Node{Name: other.config.Name, Addr: advertised.Addr().AsSlice(), Port: advertised.Port()}
			if other != g {
				eventually(t, "a message from "+g.config.Name+" to "+to.Name, func() bool { return g.current().SendReliable(to, nil) == nil })
			}
		}
	}
}
