//go:build processes

package failover

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// TestBacklogThroughput measures how much frequent snapshots reduce throughput under full load.
// Runs with and without snapshots alternate, each on a new node, and their medians are compared.
func TestBacklogThroughput(t *testing.T) {
	messages, rounds := scaled(20_000, 50_000), 1
	if *long {
		messages, rounds = 300_000, 5
	}
	messages = messagesOr(messages)
	for _, load := range []struct {
		name     string
		consumed bool
	}{{"no consumers", false}, {"two consumers", true}} {
		t.Run(strings.ReplaceAll(load.name, " ", "-"), func(t *testing.T) {
			rates := map[string][]float64{}
			for range rounds {
				for _, every := range []string{"1TiB", "64MiB", "16MiB"} {
					// --snapshot-log-bytes is capped at a third of --min-disk-free, unless that is
					// zero.
					rate, slowest, taken := throughput(t, messages, load.consumed, "--snapshot-log-bytes", every, "--min-disk-free", "0B")
					t.Logf("%s, snapshot every %s of log: %.0f messages per second, longest gap between confirms %v, %.0f snapshots",
						load.name, every, rate, slowest.Round(time.Millisecond), taken)
					if *long && (taken > 0) == (every == "1TiB") {
						t.Errorf("got %.0f snapshots with --snapshot-log-bytes %s", taken, every)
					}
					rates[every] = append(rates[every], rate)
				}
			}
			without := median(rates["1TiB"])
			for _, every := range []string{"64MiB", "16MiB"} {
				with := median(rates[every])
				t.Logf("%s, snapshot every %s: %.0f messages per second, %.0f without snapshots: %+.1f%%", load.name, every, with, without, 100*(with/without-1))
				if *long && with < 0.85*without {
					t.Errorf("a snapshot every %s reduced throughput by more than 15%%", every)
				}
			}
		})
	}
}

func median(v []float64) float64 {
	v = slices.Sorted(slices.Values(v))
	return v[len(v)/2]
}

// throughput publishes to a new single node. It returns the confirms per second, the longest gap
// between confirms and the number of snapshots taken.
func throughput(t *testing.T, messages int, consumed bool, args ...string) (rate float64, slowest time.Duration, snapshots float64) {
	t.Helper()
	c := startCluster(t, 1, args...)
	defer c.nodes[0].Kill()
	c.Declare("load")
	ctx, stop := c.nodes[0].processContext()
	defer stop()
	began := time.Now()
	var consumers *drain
	if consumed {
		consumers = c.startDrain(ctx, "load", messages, 2)
	}
	_, slowest = c.publishBacklog(ctx, "load", messages, 1024, 1)
	if consumed {
		consumers.Wait()
	}
	rate = float64(messages) / time.Since(began).Seconds()
	return rate, slowest, c.nodes[0].Metric("warren_snapshots_total")
}
