package simulation

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nativecheck"
	"github.com/warrenmq/warren/broker/internal/test/testenv"
	"github.com/warrenmq/warren/broker/server"
)

// faultDuration is the virtual time for which the nemesis injects faults in one run.
const faultDuration = 25 * time.Second

func simulate(t *testing.T, seed uint64, prepare func(*Cluster)) (r Report) {
	kept := keptEvents(t)
	synctest.Test(t, func(t *testing.T) {
		var differ divergenceLog
		c := NewCluster(seed, slog.New(divergenceHandler{logger().Handler(), &differ}))
		c.events = kept
		if *events {
			c.events = os.Stderr
		}
		if prepare != nil {
			prepare(c)
		}
		if c.traced > 0 {
			tracing := startTracing(c, c.traced == 1)
			defer func() {
				compared, violations := tracing.finish()
				t.Logf("compared %d events with the trace", compared)
				r.Violations, r.traced = append(r.Violations, violations...), compared
			}()
		}
		r = Run(c, seed, faultDuration)
		r.Violations = append(r.Violations, differ.lines...)
	})
	return r
}

// TestSeeds runs the simulation for the seeds selected by -seed and -seeds. A seed fixes the random
// choices but not goroutine scheduling, so reproducing a failure may take several runs.
func TestSeeds(t *testing.T) {
	count := testenv.Scaled(1, 200) // each seed takes about two seconds of CPU time
	if testing.Short() {
		count = testenv.Scaled(1, 4)
	}
	runSeeds(t, count, 8, func(seed uint64, c *Cluster) {
		c.traced = [...]int{Nodes, 1, 0}[seed/8%3]
		if seed%4 == 2 && !c.mqtt && !c.stream { // with these seeds, the feature level rises during the faults
			holdLevelUntilRestart(c)
		}
	})
}

// TestFailovers is like TestSeeds, with more leader changes and only the clients whose sessions must
// survive them.
func TestFailovers(t *testing.T) {
	count := testenv.Scaled(1, 10)
	if testing.Short() {
		count = 1
	}
	runSeeds(t, count, 30, func(_ uint64, c *Cluster) {
		c.failovers = true
		// Only just above the longest pause, which also shortens the wait at the end of a run.
		c.Configure = func(s *server.Config) { s.Broker.AbandonedAfter = 12 * time.Second }
	})
}

// TestFrozenNodes freezes leaders and followers, while readers of streams lose their access and groups
// change their members.
func TestFrozenNodes(t *testing.T) {
	runSeeds(t, testenv.Scaled(2, 20), 0, func(_ uint64, c *Cluster) {
		c.failovers, c.stream = true, true
		c.Configure = func(s *server.Config) { s.Broker.AbandonedAfter = 12 * time.Second }
		c.Harm = func(ctx context.Context, n *Nemesis) {
			for ; ctx.Err() == nil; pause(ctx, n.between(500*time.Millisecond, 2*time.Second)) {
				n.Did["freeze"]++
				n.freeze(ctx, n.victim())
			}
		}
	})
}

// runSeeds runs seeds in parallel. Since faults justify closing connections, a broker could pass by
// closing too many. Therefore, over ten seeds or more, consuming connections must on average survive
// at least minSurvived leader changes per seed.
func runSeeds(t *testing.T, count, minSurvived int, prepare func(uint64, *Cluster)) {
	var mu sync.Mutex
	total, ran, name := amqpReport{Closed: map[string]int{}}, 0, t.Name()
	tracedSeeds, tracedEvents := 0, 0
	resumed, losses := 0, map[nativecheck.Cause]int{}
	t.Cleanup(func() {
		t.Logf("%d events of %d seeds agree with traces", tracedEvents, tracedSeeds)
		if tracedSeeds >= 8 && tracedEvents < 100*tracedSeeds {
			t.Error("gaps cover too much of the traces")
		}
		t.Logf("%d seeds, %d leader changes; AMQP connections survived one %d times, %d of them with consumers; justified closes: %v",
			ran, total.LeaderChanges, total.Survived, total.Consuming, total.Closed)
		if ran >= 10 && total.Consuming < minSurvived*ran {
			t.Errorf("too few AMQP connections survived a leader change; want %d with consumers per seed", minSurvived)
		}
		t.Logf("native subscribers resumed %d times; justified losses: %v", resumed, losses)
		if ran >= 10 && resumed < total.LeaderChanges {
			t.Error("too few native sessions resumed; want one of the two subscribers per leader change")
		}
	})
	for seed := *first; seed < *first+uint64(cmp.Or(*seeds, count)); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			began, traced := time.Now(), 0
			r := simulate(t, seed, func(c *Cluster) {
				c.mqtt, c.stream = *allMQTT || seed%8 == 1, *allStream || seed%4 == 1
				prepare(seed, c)
				traced = min(c.traced, 1)
			})
			t.Logf("seed %d: %v of virtual time in %v; %+v; %d user changes; %d imports; %d shovelled; %d annotated; jobs %+v; accounted %v; AMQP %+v; MQTT %+v; stream %+v; native %+v; %v",
				seed, r.Virtual.Round(time.Millisecond),
				time.Since(began).Round(time.Millisecond), r.Counts, r.UserChanges, r.Imports, r.Shovelled, r.annotated, r.planned, r.accounted, r.amqp, r.mqtt, r.stream, r.native, r.Did)
			if len(r.Violations) > 0 {
				t.Errorf("seed %d, violations:\n%s\nreproduce with: go test ./broker/simulation -run '%s$' -seeds 1 -seed %d -mqtt=%t -stream=%t -count 10",
					seed, strings.Join(r.Violations, "\n"), name, seed, *allMQTT, *allStream)
			}
			mu.Lock()
			defer mu.Unlock()
			ran++
			tracedSeeds, tracedEvents = tracedSeeds+traced, tracedEvents+r.traced
			total.LeaderChanges += r.amqp.LeaderChanges
			total.Survived += r.amqp.Survived
			total.Consuming += r.amqp.Consuming
			resumed += r.native.Resumed
			for cause, n := range r.native.Losses {
				losses[cause] += n
			}
			for why, n := range r.amqp.Closed {
				total.Closed[why] += n
			}
		})
	}
}
