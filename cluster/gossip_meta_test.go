package cluster

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

func TestLongVersionDoesNotPreventGossip(t *testing.T) {
	const version = "v0.0.0-20260102030405-0123456789ab+dirty"
	short := peer.Member{NodeID: "n1", Server: "n1@1", Version: "devel", ClusterID: strings.Repeat("c", clusterIDBytes)}
	full := short // fills the metadata with a short version
	for meta := []byte(nil); len(meta) < maxMeta; meta, _ = peer.EncodeMember(full) {
		full.Raft += "h"
	}
	for gossiped, joined := range map[string]peer.Member{version: short, "": full} {
		joined.Version = version
		fresh := joined
		fresh.ClusterID = ""
		g, err := newGossip(Config{GossipAddr: "127.0.0.1:0"}, fresh, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		defer g.Close()
		if err := g.Update(joined); err != nil {
			t.Fatal(err)
		}
		want := joined
		want.Version = gossiped
		if got, err := peer.DecodeMember(g.NodeMeta(maxMeta)); err != nil || got != want {
			t.Errorf("gossiped %+v (%v), want %+v", got, err, want)
		}
	}
}
