package cli

import (
	"strings"
	"testing"
	"time"
)

// slowLines is an endless input with one line for each tick.
type slowLines struct {
	tick  <-chan time.Time
	count int
}

func (s *slowLines) Read(p []byte) (int, error) {
	<-s.tick
	s.count++
	return copy(p, "line\n"), nil
}

func TestPublishFailsIfAMessageReachesNoQueue(t *testing.T) {
	t.Setenv("WARREN_SERVERS", startNode(t, anyPorts(t.TempDir())...).native)
	warren(t, "", words("declare queue orders")...)
	runSteps(t,
		step{"publish '' order --body x --count 20", 1, "", `routes key "order" to no queue`},
		step{"publish amq.topic order --body x", 1, "", "--allow-unroutable"},
		step{"publish '' order --body x --mandatory", 1, "", "to no queue"},
		step{"publish '' order --body x --allow-unroutable", 0, "confirmed 1 (1 not routed", ""},
		step{"publish '' order --body x --allow-unroutable --mandatory", 2, "", "--mandatory"},
		step{"publish '' orders --body x --header x-delay=1h --header x-delay-id=7", 0, "confirmed 1\n", ""},
		step{"publish '' orders --body x --header x-delay-cancel=7", 0, "confirmed 1\n", ""},
		step{"publish '' orders --body x --header x-delay-cancel=7", 1, "", "no delayed message"},
		step{"publish '' orders --body x --header x-delay-cancel=7 --allow-unroutable", 0, "1 cancelled nothing", ""})

	input := slowLines{tick: time.Tick(20 * time.Millisecond)}
	var output strings.Builder
	if status := Main(words("publish '' order"), Streams{&input, &output, &output}); status != 1 || input.count >= publishWindow {
		t.Errorf("got status %d and %q after %d lines; want a failure before the window is full", status, &output, input.count)
	}
}
