package chaos

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/chaos/closes"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/network"
)

// faultLog records when faults affect each node. Only the goroutine that injects them uses it.
type faultLog struct {
	closes.Timeline
	current string // the name of the latest fault
}

func (l *faultLog) begin(node int, s closes.State) { l.Begin(node, s, l.current, time.Now()) }

func (l *faultLog) end(node int, s closes.State) { l.End(node, s, time.Now()) }

// loggedNetwork is a network that records its faults and the exits of nodes.
type loggedNetwork struct {
	network.Network
	log *faultLog
}

func (n loggedNetwork) Down(node int) {
	n.log.begin(node, closes.Down)
	n.Network.Down(node)
}

// Cut records the fault for the nodes that are an end of every route. The peers of a partitioned
// node are not among them, so their connections must stay open.
func (n loggedNetwork) Cut(routes ...network.Route) error {
	for node := range clusterSize {
		if !slices.ContainsFunc(routes, func(r network.Route) bool { return r.From != node && r.To != node }) {
			n.log.begin(node, closes.Network)
		}
	}
	return n.Network.Cut(routes...)
}

func (n loggedNetwork) Slow(node int, l network.Impairment) error {
	n.log.begin(node, closes.Network)
	return n.Network.Slow(node, l)
}

func (n loggedNetwork) Heal() error {
	err := n.Network.Heal()
	for node := range clusterSize {
		n.log.end(node, closes.Network)
	}
	return err
}
