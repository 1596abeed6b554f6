package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

// nemesis injects a seeded random sequence of faults, one at a time. The nodes that are down,
// partitioned or recovering lost data always form a minority, except when all nodes are killed
// (rule 25).
type nemesis struct {
	rand     *rand.Rand
	logf     func(format string, args ...any)
	activity *faultActivity                // updated when a fault starts or ends
	nodes    []string                      // node names
	leader   func(ctx context.Context) int // returns -1 if no leader is known
	faults   []fault
	counts   map[string]int
	err      error // an error while injecting a fault; it is not the broker's failure
}

// fault is one kind of failure. Its inject function undoes the failure before it returns, except
// for a clock offset or a slow disk.
type fault struct {
	name     string
	weight   int
	inject   func(ctx context.Context, node int) error
	onlyNode int // the only node it may affect, counted from 1; 0 means any
}

func (r *run) newNemesis(nodes []string, leader func(context.Context) int) *nemesis {
	return &nemesis{rand: rand.New(rand.NewPCG(r.Seed, 0)), logf: r.logf, activity: &r.activity, nodes: nodes, leader: leader, counts: map[string]int{}}
}

// restrict keeps only the named faults. An empty list keeps all of them.
func (n *nemesis) restrict(names []string) error {
	var all []string
	for _, f := range n.faults {
		all = append(all, f.name)
	}
	for _, name := range names {
		if !slices.Contains(all, name) {
			return fmt.Errorf("unknown fault %q; valid faults are %s", name, strings.Join(all, ", "))
		}
	}
	if len(names) > 0 {
		n.faults = slices.DeleteFunc(n.faults, func(f fault) bool { return !slices.Contains(names, f.name) })
	}
	return nil
}

// run injects faults, chosen by weight, until ctx is done or an injection fails.
func (n *nemesis) run(ctx context.Context) {
	total := 0
	for _, f := range n.faults {
		total += f.weight
	}
	if total == 0 { // an external cluster with no commands to inject faults
		<-ctx.Done()
		return
	}
	for poll.Sleep(ctx, n.randomDuration(50*time.Millisecond, 2*time.Second)) && n.err == nil {
		pick := n.rand.IntN(total)
		for _, f := range n.faults {
			pick -= f.weight
			if pick < 0 {
				n.injectOne(ctx, f)
				break
			}
		}
	}
}

// injectOne injects f into the leader half of the time, and otherwise into a random node.
func (n *nemesis) injectOne(ctx context.Context, f fault) {
	node, leader := n.rand.IntN(len(n.nodes)), n.leader(ctx)
	if n.rand.IntN(2) == 0 && leader >= 0 {
		node = leader
	}
	if f.onlyNode > 0 {
		node = f.onlyNode - 1
	}
	label := n.nodes[node]
	if node == leader {
		label += " (leader)"
	}
	n.logf("%s: %s", f.name, label)
	n.counts[f.name]++
	n.activity.set(true)
	defer n.activity.set(false)
	n.err = f.inject(ctx, node)
}

func (n *nemesis) randomDuration(lo, hi time.Duration) time.Duration {
	return lo + time.Duration(n.rand.Int64N(int64(hi-lo)))
}

// hold keeps the current fault active for a random time below limit.
func (n *nemesis) hold(ctx context.Context, limit time.Duration) {
	poll.Sleep(ctx, n.randomDuration(50*time.Millisecond, limit))
}
