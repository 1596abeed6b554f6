package simulation

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
)

// holdLevelUntilRestart limits node n1, and thereby the cluster, to feature level 0 until n1 is
// restarted.
func holdLevelUntilRestart(c *Cluster) {
	started := false
	c.Configure = func(config *server.Config) {
		if config.Cluster.NodeID == "n1" && !started {
			started, config.Cluster.MaxFeatureLevel = true, new(uint16)
		}
	}
}

// withCluster runs a test in virtual time, from the moment that a new cluster serves clients.
func withCluster(t *testing.T, prepare func(*Cluster), test func(*testing.T, *Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(1, logger())
		prepare(c)
		defer c.Wait()
		for i := range Nodes {
			c.mustStart(t, i)
			defer c.Crash(i, 0)
		}
		if !await(time.Minute, c.serving) {
			t.Fatal("the cluster did not form")
		}
		test(t, c)
	})
}

func (c *Cluster) serving() bool {
	leader := c.Leader()
	return leader >= 0 && c.Server(leader).Broker().Where().Serving
}

func (c *Cluster) mustStart(t *testing.T, i int) {
	t.Helper()
	noError(t, c.Start(i))
}

func (c *Cluster) atLevel(level uint16) bool {
	return !slices.ContainsFunc(c.Up(), func(i int) bool { return c.Server(i).Machine().FeatureLevel() != level })
}

func TestNewClusterServesAtTheNewestLevel(t *testing.T) {
	withCluster(t, func(*Cluster) {}, func(t *testing.T, c *Cluster) {
		if got := c.Server(c.Leader()).Machine().FeatureLevel(); got != fsm.MaxFeatureLevel() {
			t.Errorf("got level %d, want %d", got, fsm.MaxFeatureLevel())
		}
	})
}

func TestLevelRisesOnlyWhenEveryMemberAllowsIt(t *testing.T) {
	withCluster(t, holdLevelUntilRestart, func(t *testing.T, c *Cluster) {
		expect := func(when string, level uint16) {
			t.Helper()
			time.Sleep(10 * time.Second)
			if !c.serving() || !c.atLevel(level) {
				t.Fatalf("%s: the cluster does not serve at level %d", when, level)
			}
		}
		expect("while n1 holds the level", 0)
		c.Crash(0, 0)
		expect("while n1 is down", 0)
		c.Crash(2, 0)
		c.mustStart(t, 0)
		expect("while n3, which reported support earlier, is down", 0)
		c.mustStart(t, 2)
		expect("with all members up", fsm.MaxFeatureLevel())

		holdLevelUntilRestart(c)
		c.replace(t, 0)
		expect("after an empty node joined with a lower limit", fsm.MaxFeatureLevel())
	})
}

func TestStatusKeepsTheLevelUntilTheLogIsReplayed(t *testing.T) {
	withCluster(t, func(*Cluster) {}, func(t *testing.T, c *Cluster) {
		time.Sleep(10 * time.Second)
		for i := range Nodes {
			c.Crash(i, 0)
		}
		c.mustStart(t, 0) // without a majority, nothing is known to be committed
		status, err := c.Server(0).Broker().Status(t.Context())
		if err != nil || status.FeatureLevel != fsm.MaxFeatureLevel() {
			t.Errorf("got level %d, error %v; want level %d", status.FeatureLevel, err, fsm.MaxFeatureLevel())
		}
		if advice := status.Advice(); !strings.Contains(advice, "start at least 1 of n2, n3") {
			t.Errorf("got the advice %q", advice)
		}
	})
}

// At a level in between, an import would skip what every member supports.
func TestLevelRisesInOneStep(t *testing.T) {
	withCluster(t, holdLevelUntilRestart, func(t *testing.T, c *Cluster) {
		c.Crash(0, 0)
		c.mustStart(t, 0)
		for end := time.Now().Add(time.Minute); !c.atLevel(fsm.MaxFeatureLevel()); time.Sleep(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("the level did not rise")
			}
			for i, name := range c.Names() {
				if level := c.Server(i).Machine().FeatureLevel(); level != 0 && level != fsm.MaxFeatureLevel() {
					t.Fatalf("%s is at level %d, want 0 or %d", name, level, fsm.MaxFeatureLevel())
				}
			}
		}
	})
}
