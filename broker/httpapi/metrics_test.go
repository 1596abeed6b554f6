package httpapi

import (
	"context"
	"errors"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
)

func registryOf(c Config) *prometheus.Registry {
	r := prometheus.NewRegistry()
	r.MustRegister(&collector{Config: c})
	return r
}

// A restarted node omits the replicated counters until it has caught up, so that they never fall.
func TestReplicatedCountersAppearAfterCatchingUp(t *testing.T) {
	c := config()
	var barrier error
	c.Barrier = func(context.Context) error { return barrier }
	r := &collector{Config: c}
	for i, step := range []struct {
		barrier  error
		counters int
	}{{errors.New("no leader"), 0}, {nil, 1}, {errors.New("no leader"), 1}} {
		barrier = step.barrier
		if n := testutil.CollectAndCount(r, "warren_cluster_published_total"); n != step.counters {
			t.Errorf("scrape %d: got %d counters, want %d", i, n, step.counters)
		}
		if n := testutil.CollectAndCount(r, "warren_queue_messages"); n != 1 {
			t.Errorf("scrape %d: got %d gauges, want 1", i, n)
		}
	}
}
