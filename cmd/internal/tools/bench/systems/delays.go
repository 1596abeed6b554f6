package systems

import (
	"net"
	"time"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/delay"
)

// Delays slow down a cluster's disks and network.
type Delays struct {
	Fsync time.Duration // added to each fsync and fdatasync
	Link  time.Duration // added to each round trip between nodes; only Warren supports it
}

// delayFsyncs applies Delays.Fsync to a process that has not started.
func (c *Cluster) delayFsyncs(p *localcluster.Process) {
	if d := c.delays.Fsync; d > 0 {
		p.PrepareThread = func() (func(), error) { return delay.Fsyncs(d) }
	}
}

// delayLinks applies Delays.Link to Warren nodes that have not started. Their Raft ports carry all
// traffic between them except gossip.
func (c *Cluster) delayLinks(raft []string) error {
	if c.delays.Link == 0 {
		return nil
	}
	advertised, err := loopback.Addresses(len(raft))
	if err != nil {
		return err
	}
	for i, p := range c.nodes {
		listener, err := net.Listen("tcp", advertised[i])
		if err != nil {
			return err
		}
		c.stopLinks = append(c.stopLinks, delay.Link(listener, raft[i], c.delays.Link/2))
		p.Args = append(p.Args, "--advertise-raft", advertised[i])
	}
	return nil
}
