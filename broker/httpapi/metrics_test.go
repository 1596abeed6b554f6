package httpapi

import (
	"context"
	"errors"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
)

// A restarted node omits the replicated counters until it has caught up, so that they never fall.
func TestReplicatedCountersAppearAfterCatchingUp(t *testing.T) {
	c := config()
	var barrier error
	c.Barrier = func(context.Context) error { return barrier }
	r := newRegistry(c)
	for i, step := range []struct {
		barrier  error
		counters int
	}{{errors.New("no leader"), 0}, {nil, 1}, {errors.New("no leader"), 1}} {
		barrier = step.barrier
		if n, err := testutil.GatherAndCount(r, "warren_cluster_published_total"); n != step.counters || err != nil {
			t.Errorf("scrape %d: got %d counters and error %v, want %d", i, n, err, step.counters)
		}
		if n, err := testutil.GatherAndCount(r, "warren_queue_messages"); n != 1 || err != nil {
			t.Errorf("scrape %d: got %d gauges and error %v, want 1", i, n, err)
		}
	}
}
