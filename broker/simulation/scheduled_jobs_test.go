package simulation

import (
	"bytes"
	"testing"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
)

// sideEffect returns a command of a planner, and what a faulty leader does after it.
type sideEffect func(m *fsm.Machine, q fsm.QueueInfo, vhost uint64, exchange string) (fsm.Command, []fsm.Command)

// sideEffectNode proposes a further entry after each one that has the command of its effect.
type sideEffectNode struct {
	broker.Node
	timeline *timeline
	name     string
	effect   sideEffect
}

func (n sideEffectNode) entry(commands ...fsm.Command) []byte {
	var b fsm.Batch
	b.Begin(n.Leadership().Term, 0, 0, 0)
	for _, c := range commands {
		b.Append(c)
	}
	return b.Finish()
}

func (n sideEffectNode) Propose(entry []byte, done func(error)) {
	n.timeline.mu.Lock()
	m := n.timeline.running[n.name].server.Machine()
	n.timeline.mu.Unlock()
	var after []fsm.Command
	v, _ := m.Vhost(plannedVhost)
	for _, q := range m.Queues(v.Number) {
		for _, exchange := range planners {
			cause, effects := n.effect(m, q, v.Number, exchange)
			encoded := bytes.TrimRight(n.entry(cause)[len(n.entry()):], "\x00") // without its session
			if bytes.Contains(entry, encoded) {
				after = append(after, effects...)
			}
		}
	}
	n.Node.Propose(entry, done)
	if len(after) > 0 {
		n.Node.Propose(n.entry(after...), func(error) {})
	}
}

func discardJobs(parts []fsm.ScheduleQueue) (commands []fsm.Command) {
	for _, part := range parts {
		all := []fsm.Run{{From: 1, To: fsm.MaxScheduledSequence}}
		commands = append(commands, &fsm.DeleteMessages{Queue: part.Number, Runs: all})
	}
	return commands
}

// The simulation must detect a fault in each kind of request that concerns scheduled jobs.
func TestPlantedFaultsOfScheduledJobs(t *testing.T) {
	const lost = "confirmed jobs never arrived"
	for name, c := range map[string]struct {
		from, to  string // for a rewritingNode
		effect    sideEffect
		violation string
	}{
		"offset is misread":        {from: "+02:00", to: "+03:00", violation: "delivered the scheduled job"},
		"copied ID replaces a job": {from: releasedHeader, to: "y-delay-released", violation: lost},
		"pause does not last": {violation: "during a pause",
			effect: func(_ *fsm.Machine, q fsm.QueueInfo, _ uint64, _ string) (fsm.Command, []fsm.Command) {
				return fsm.PauseQueue{Queue: q.Number, Paused: true}, []fsm.Command{fsm.PauseQueue{Queue: q.Number}}
			}},
		"deleted policy drops jobs": {violation: lost,
			effect: func(m *fsm.Machine, q fsm.QueueInfo, vhost uint64, _ string) (fsm.Command, []fsm.Command) {
				return fsm.DeletePolicy{Vhost: vhost, Name: q.Name}, discardJobs(m.ScheduleQueues(q.Number))
			}},
		"deleted exchange drops jobs": {violation: lost,
			effect: func(m *fsm.Machine, _ fsm.QueueInfo, vhost uint64, exchange string) (fsm.Command, []fsm.Command) {
				return fsm.DeleteExchange{Vhost: vhost, Name: exchange}, discardJobs(m.ExchangeScheduleQueues(vhost, exchange))
			}},
		"deleted binding drops jobs": {violation: lost,
			effect: func(m *fsm.Machine, q fsm.QueueInfo, vhost uint64, exchange string) (fsm.Command, []fsm.Command) {
				return fsm.DeleteBinding{Vhost: vhost, Source: exchange, Destination: q.Name, Key: plannedKey},
					discardJobs(m.ScheduleQueues(q.Number))
			}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			expectDetected(t, c.violation, func(cluster *Cluster) {
				cluster.Configure = func(s *server.Config) {
					s.WrapNode = func(n broker.Node, _ *broker.Broker) broker.Node {
						if c.effect == nil {
							return rewritingNode{n, c.from, c.to}
						}
						return sideEffectNode{n, cluster.timeline, s.Cluster.NodeID, c.effect}
					}
				}
			})
		})
	}
}
