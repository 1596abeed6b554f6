//go:build processes

package failover

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos"
)

// TestChaos does a short chaos run on each kind of network, and one with TLS and permissions. With
// -long it does longer runs with random seeds.
func TestChaos(t *testing.T) {
	duration, runs := scaled(5*time.Second, 8*time.Second), 1
	if *long {
		duration, runs = 5*time.Minute, 5
	}
	for _, kind := range []string{"namespaces", "loopback", "tls"} {
		for seed := range uint64(runs) {
			if *long {
				seed = uint64(rand.Uint32())
			}
			t.Run(kind, func(t *testing.T) {
				r, err := chaos.Run(t.Context(), chaos.Options{Executable: warren, Duration: duration, Seed: seed, Rate: 500, Dir: t.TempDir(),
					Loopback: kind == "loopback", TLS: kind == "tls", Log: t.Output()})
				proctest.Must(t, err)
				t.Logf("%+v", r)
				if len(r.Violations) > 0 || r.Counts.Confirmed == 0 {
					t.Errorf("%d messages confirmed; %d violations: %q", r.Counts.Confirmed, len(r.Violations), r.Violations)
				}
				if len(r.Streams) == 0 || r.Streams[0].AtCursor == 0 {
					t.Errorf("no stream was read at its cursor: %+v", r.Streams)
				}
			})
		}
	}
}
