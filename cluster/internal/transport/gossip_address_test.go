package transport

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/internal/resolve"
)

func TestGossipAddressIsDialedToo(t *testing.T) {
	const byName, byGossip = "192.0.2.1:5680", "192.0.2.2:5680" // dialed only in memory
	m := peer.Member{Raft: "n2:5680", Gossip: "192.0.2.2:5690"}
	for _, c := range []struct {
		name, gossip string // what happens at each address
		want         error
	}{
		{"refuses", "answers", nil},
		{"silent", "answers", nil},
		{"other node", "answers", nil},
		{"answers", "not dialed", nil},
		{"refuses", "silent", syscall.ECONNREFUSED},
	} {
		synctest.Test(t, func(t *testing.T) {
			names := resolve.New(t.Context(), resolve.Options{Logger: slog.New(slog.DiscardHandler),
				Spawn: func(f func()) bool { go f(); return true },
				Lookup: func(context.Context, string) ([]netip.Addr, error) {
					return []netip.Addr{netip.MustParseAddrPort(byName).Addr()}, nil
				}})
			network := resolve.Dialer{Names: names, DialIP: func(ctx context.Context, address string) (net.Conn, error) {
				switch map[string]string{byName: c.name, byGossip: c.gossip}[address] {
				case "refuses":
					return nil, syscall.ECONNREFUSED
				case "silent":
					<-ctx.Done()
					return nil, ctx.Err()
				case "not dialed", "":
					t.Errorf("%v: dialed %s", c, address)
				}
				conn, _ := net.Pipe()
				return conn, nil
			}}
			g := connectEither(t.Context(), network, m, func(ctx context.Context, address string) (g greeted) {
				g.conn, g.err = network.Dial(ctx, address)
				if address == m.Raft && c.name == "other node" {
					return greeted{err: errors.New("the address belongs to another node")}
				}
				return g
			})
			if !errors.Is(g.err, c.want) {
				t.Errorf("%v: got %v", c, g.err)
			}
		})
	}
}
