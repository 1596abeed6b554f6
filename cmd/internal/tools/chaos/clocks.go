package chaos

import (
	"context"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/chaos/conditions"
)

// jumpClock offsets a node's wall clock by between one second and about nine hours, in either
// direction. The offset persists during later faults. If a clock is wrong already, that one jumps, so
// that a majority stays right (rule 25).
func (inj *injector) jumpClock(_ context.Context, node int) error {
	m := inj.cluster.nodes[node]
	for _, other := range inj.cluster.nodes {
		if other.clockOffset != 0 {
			m = other
		}
	}
	m.clockOffset = time.Second << inj.rand.IntN(16)
	if inj.rand.IntN(2) == 0 {
		m.clockOffset = -m.clockOffset
	}
	inj.logf("  clock offset by %v", m.clockOffset)
	return m.setConditions(conditions.Conditions{})
}

// resetClocks removes all clock offsets. It is called while all nodes are down. The binary under test
// may be an older release or a single node, whose timers can then fire early, so the reset is recorded
// in the history.
func (inj *injector) resetClocks() error {
	for _, m := range inj.cluster.nodes {
		m.clockOffset = 0
		if err := m.setConditions(conditions.Conditions{}); err != nil {
			return err
		}
	}
	inj.history.ClockSet()
	return nil
}

// setConditions applies the faults in c to the node, and keeps the disk delay and clock offset that
// earlier faults gave it.
func (n *node) setConditions(c conditions.Conditions) error {
	c.Slow, c.Clock = n.diskDelay, n.clockOffset
	return n.conditions.Set(c)
}
