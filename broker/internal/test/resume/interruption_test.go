package resume

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/testenv"
	"github.com/warrenmq/warren/broker/server"
)

// inFlight is long enough for a request to get as far as the network allows, and shorter than the
// leader's lease.
const inFlight = 100 * time.Millisecond

// interruption is a leader change that catches a client's requests at a chosen stage.
type interruption struct {
	name   string
	holder role
	cuts   [][2]role // the paths that are blocked while the client sends, as from and to
	// applied is true if the old leader applies the requests. Clients of the old leader then see
	// their effects before the leader changes.
	applied bool
	change  func(c *testCluster)
}

// interruptions lists the stages. The first two are the sample.
var interruptions = []interruption{
	{"answer lost", third, [][2]role{{oldLeader, third}}, true, (*testCluster).crashLeader},
	{"request delayed past a transfer", third, [][2]role{{third, oldLeader}}, false, (*testCluster).transferAndHeal},
	{"answer delayed past a transfer", third, [][2]role{{oldLeader, third}}, true, (*testCluster).transferAndHeal},
	{"request lost", third, [][2]role{{third, oldLeader}}, false, (*testCluster).crashLeader},
	{"entry lost", third, [][2]role{{oldLeader, newLeader}, {oldLeader, third}}, false, (*testCluster).crashLeader},
	{"entry committed by the next leader", third, [][2]role{{oldLeader, third}, {newLeader, oldLeader}}, false,
		(*testCluster).crashLeader},
	{"holder elected", newLeader, [][2]role{{oldLeader, third}, {newLeader, oldLeader}}, false, (*testCluster).crashLeader},
	{"holder deposed with a replicated entry", oldLeader, [][2]role{{newLeader, oldLeader}, {third, oldLeader}}, false,
		(*testCluster).deposeAndHeal},
	{"holder deposed with a lost entry", oldLeader, [][2]role{{oldLeader, newLeader}, {oldLeader, third}}, false,
		(*testCluster).deposeAndHeal},
}

// onEachInterruption runs a test on a new cluster for each entry of interruptions. The test connects
// with connect and sends its requests within interrupt.
func onEachInterruption(t *testing.T, test func(t *testing.T, c *testCluster, i interruption),
	configure ...func(*server.Config)) {
	t.Parallel()
	list := interruptions
	if testenv.Sampled() {
		list = list[:2]
	}
	for _, i := range list {
		t.Run(i.name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				c.holder = i.holder
				test(t, c, i)
			}, configure...)
		})
	}
}

// interrupt blocks the interruption's paths, runs each step and lets its requests travel, and then
// changes the leader. It returns when the new leader serves.
func (c *testCluster) interrupt(i interruption, steps ...func()) {
	c.t.Helper()
	for _, path := range i.cuts {
		c.cut(path[0], path[1])
	}
	for _, step := range steps {
		step()
		c.pass(inFlight)
	}
	i.change(c)
	c.awaitServing()
}

// transferAndHeal transfers the leadership, and then delivers what the blocked paths have delayed.
func (c *testCluster) transferAndHeal() {
	c.t.Helper()
	c.transferTo(newLeader)
	c.Net.Heal()
}

// deposeAndHeal isolates the leader until another node is elected. What the old leader has sent
// arrives afterwards.
func (c *testCluster) deposeAndHeal() {
	c.t.Helper()
	c.isolate(oldLeader)
	c.await("an election", func() bool { return c.Leader() >= 0 && c.Leader() != c.nodes[oldLeader] })
	c.Net.Heal()
}
