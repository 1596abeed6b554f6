package simulation

import (
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// roundHeader is the annotation that holds annotator.round.
const roundHeader = "x-opt-round"

// annotator annotates the first messages of the queues just before each fault. It writes to the
// leader's log itself, so that it also reaches messages that will expire, overflow or be purged.
type annotator struct {
	round     int64
	committed int64 // the highest result of keptRound so far
}

// annotate proposes one round, and does not wait for its outcome.
func (a *annotator) annotate(c *Cluster) {
	leader := c.Leader()
	if leader < 0 || c.Server(leader).Machine().FeatureLevel() < fsm.LevelAMQP10 {
		return
	}
	node, m := c.Server(leader).Node(), c.Server(leader).Machine()
	a.round, a.committed = a.round+1, max(a.committed, keptRound(m))
	fields, _ := amqp091.AppendField(nil, roundHeader, a.round)
	var b fsm.Batch
	b.Begin(node.Leadership().Term, 0, 0, 0) // the broker numbers its own entries from 1
	for _, v := range m.Vhosts() {
		for _, q := range m.Queues(v.Number) {
			sequences := []uint64{q.FirstLive, q.FirstLive + 1, q.Next - 1}
			for i, count := range m.DeliveryCounts(q.Number, sequences) {
				b.Append(fsm.Annotate{Queue: q.Number, Sequence: sequences[i], DeliveryCount: uint64(count), Fields: fields})
			}
		}
	}
	node.Propose(b.Finish(), func(error) {})
}

// keptRound returns the annotation of a message that is never consumed, or 0 if it cannot be read.
func keptRound(m *fsm.Machine) int64 {
	v, _ := m.Vhost(importedVhost)
	out, _ := m.Queue(v.Number, "out")
	first, _, _ := m.Get(out.Number, 1)
	headers, _ := amqp091.PropertyBytes(first.Properties).Headers().Map()
	round, _ := headers[roundHeader].(int64)
	return round
}

// missing describes a committed annotation that a node lacks, or returns "".
func (a *annotator) missing(m *fsm.Machine) string {
	if keptRound(m) < a.committed {
		return "an annotation at the shovels' destination"
	}
	return ""
}
