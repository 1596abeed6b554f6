package simulation

import (
	"bytes"
	"testing"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/server"
)

// rewritingNode replaces bytes in the entries that it proposes.
type rewritingNode struct {
	broker.Node
	from, to string // of equal length
}

func (n rewritingNode) Propose(entry []byte, done func(error)) {
	n.Node.Propose(bytes.ReplaceAll(entry, []byte(n.from), []byte(n.to)), done)
}

// The simulation must detect a broker that mistakes the IDs of delayed messages.
func TestPlantedDelayIDs(t *testing.T) {
	const text = "S\x00\x00\x00\x0areminder-" // the encoded start of an ID
	for name, c := range map[string]struct{ from, to, violation string }{
		"ID is ignored":             {"x-delay-id", "y-delay-id", "although it was replaced"},
		"cancellation misses":       {"x-delay-cancel" + text + "1", "x-delay-cancel" + text + "x", "although it was cancelled"},
		"other message is replaced": {"x-delay-id" + text + "1", "x-delay-id" + text + "2", "did not arrive"},
	} {
		t.Run(name, func(t *testing.T) {
			expectDetected(t, c.violation, func(cluster *Cluster) {
				cluster.Configure = func(s *server.Config) {
					s.WrapNode = func(n broker.Node, _ *broker.Broker) broker.Node { return rewritingNode{n, c.from, c.to} }
				}
			})
		})
	}
}
