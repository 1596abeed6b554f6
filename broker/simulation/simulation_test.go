package simulation

import (
	"cmp"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// faultDuration is the virtual time for which the nemesis injects faults in one run.
const faultDuration = 25 * time.Second

func simulate(t *testing.T, seed uint64, prepare func(*Cluster)) (r Report) {
	synctest.Test(t, func(t *testing.T) {
		var differ divergenceLog
		c := NewCluster(seed, slog.New(divergenceHandler{logger().Handler(), &differ}))
		if prepare != nil {
			prepare(c)
		}
		r = Run(c, seed, faultDuration)
		r.Violations = append(r.Violations, differ.lines...)
	})
	return r
}

// TestSeeds runs the simulation for the seeds selected by -seed and -seeds. A seed fixes the random
// choices but not goroutine scheduling, so reproducing a failure may take several runs.
func TestSeeds(t *testing.T) {
	count := scaled(1, 200) // each seed takes about a second of CPU time
	if testing.Short() {
		count = scaled(1, 4)
	}
	for seed := *first; seed < *first+uint64(cmp.Or(*seeds, count)); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			began := time.Now()
			var prepare func(*Cluster)
			if seed%4 == 2 { // with these seeds, the feature level rises during the faults
				prepare = holdLevelUntilRestart
			}
			r := simulate(t, seed, prepare)
			t.Logf("seed %d: %v of virtual time in %v; %+v; %d user changes; %d imports; %d shovelled; %v",
				seed, r.Virtual.Round(time.Millisecond),
				time.Since(began).Round(time.Millisecond), r.Counts, r.UserChanges, r.Imports, r.Shovelled, r.Did)
			if len(r.Violations) > 0 {
				t.Errorf("seed %d, violations:\n%s\nreproduce with: go test ./broker/simulation -run TestSeeds -seeds 1 -seed %d -count 10",
					seed, strings.Join(r.Violations, "\n"), seed)
			}
		})
	}
}
