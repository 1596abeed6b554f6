package resume

import (
	"strings"
	"testing"
)

// Released buffers are poisoned, so a body that is resent or delivered from one would differ.
func TestPooledBodiesSurviveALeaderChange(t *testing.T) {
	onEachInterruption(t, func(t *testing.T, c *testCluster, i interruption) {
		ch := c.connect()
		ch.Queue("q")
		ch.Confirm()
		var bodies []string
		publish := func() {
			for _, size := range []int{70_000, 130 << 10, 100, 70_000} {
				bodies = append(bodies, strings.Repeat(string(rune('a'+len(bodies))), size))
				ch.Put("", "q", bodies[len(bodies)-1])
			}
		}
		publish()
		ch.Settled(1, 4)
		c.interrupt(i, publish)
		ch.Settled(5, 8)
		expectContents(ch, "q", bodies...)
	})
}
