package cluster

import (
	"net"
	"path"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/internal/transport"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

func TestTransferPrefersSlowVoterToOneThatCannotLead(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		slowProbe := vfs.Hook(vfs.OS{}, func(op vfs.Op, name string, size int, call func(int) error) error {
			if op == vfs.OpSync && path.Base(name) == "probe.tmp" {
				<-time.After(2 * targetProbeWait)
			}
			return call(size)
		})
		configs[2].Files = slowProbe
		nodes := startThree(t, configs)
		if leaderOf(t, nodes) == nodes[2] {
			<-time.After(time.Second)
			must(t, nodes[2].TransferLeadership(t.Context()))
		}
		<-time.After(time.Second)
		leader := leaderOf(t, nodes)
		without(nodes[:2], leader)[0].quarantine("its log is corrupt")
		must(t, leader.TransferLeadership(t.Context()))
		eventually(t, "the slow voter to lead", func() bool { return nodes[2].Leadership().Local })
	})
}

func TestOlderReleaseCanTakeOver(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		awaitReady(t, nodes)
		leader := leaderOf(t, nodes)
		for _, n := range without(nodes, leader) {
			n.streams.Handle(transport.KindRequest, func(_ peer.Member, c net.Conn) {
				defer c.Close()
				var q request
				r := reply{Error: "unsupported request type 9"}
				if readMessage(c, &q) == nil && q.Op == opStatus {
					r = n.statusReply()
				}
				_ = writeMessage(c, &r)
			})
		}
		must(t, leader.TransferLeadership(t.Context()))
	})
}
