package simulation

import (
	"context"
	"fmt"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// directed lists scenarios that random faults rarely produce. Each runs during the normal workload
// and reports whether it reached the intended code path. The run is then checked like one with
// random faults.
var directed = []struct {
	name string
	do   func(d *director, ctx context.Context) (reached bool)
}{
	{"crash between snapshot rename and log truncation", (*director).crashBeforeTruncate},
	{"crash during snapshot install", (*director).crashInInstall},
	{"crash after installing a snapshot far ahead of the log", (*director).crashAfterInstall},
	{"leadership transfer during snapshot install", (*director).transferInInstall},
	{"leader deposed with entries in flight", (*director).depose},
	{"power failure during the leader's fsync", (*director).powerCutInSync},
	{"rolling restart is not a cold start", (*director).restartAll},
}

func TestDirected(t *testing.T) {
	for _, s := range directed {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			reached := false
			r := simulate(t, *first, func(c *Cluster) {
				d := &director{traps: map[string]*trap{}}
				c.Configure = d.watch
				c.Harm = func(ctx context.Context, n *Nemesis) {
					d.Nemesis = n
					pause(ctx, time.Second)
					reached = s.do(d, ctx)
				}
			})
			if !reached {
				t.Error("the scenario did not reach its code path")
			}
			if len(r.Violations) > 0 {
				t.Errorf("violations:\n%s", strings.Join(r.Violations, "\n"))
			}
		})
	}
}

// director injects a fault at a specific file operation of a node.
type director struct {
	*Nemesis
	traps map[string]*trap // file operation hooks of each node's latest process, by node name
}

// trap holds a hook that runs before each file operation of a process.
type trap struct {
	gate   *gate
	before atomic.Pointer[func(op vfs.Op, name string)]
}

func (d *director) watch(s *server.Config) {
	t := &trap{gate: s.Cluster.Files.(*files).gate}
	d.traps[s.Cluster.NodeID] = t
	s.Cluster.Files = vfs.Hook(s.Cluster.Files, func(op vfs.Op, name string, size int, call func(int) error) error {
		if f := t.before.Load(); f != nil {
			(*f)(op, name)
		}
		return call(size)
	})
}

// at calls do once, before the first file operation of node i that satisfies when. The returned
// channel is closed at that moment.
func (d *director) at(i int, when func(op vfs.Op, name string) bool, do func(*trap)) <-chan struct{} {
	t, triggered := d.traps[d.cluster.machines[i].name], make(chan struct{})
	var once atomic.Bool
	f := func(op vfs.Op, name string) {
		if when(op, name) && once.CompareAndSwap(false, true) {
			close(triggered)
			do(t)
		}
	}
	t.before.Store(&f)
	return triggered
}

// powerOff cuts a process off from its disk.
func powerOff(t *trap) { t.gate.close() }

// awaitClosed reports whether c is closed before ctx ends.
func awaitClosed(ctx context.Context, c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return false
	}
}

const (
	snapshotsDir = dataDir + "/snapshots"
	logDir       = dataDir + "/log"
)

// isInstall reports whether a file belongs to a snapshot received from another node. Such a
// snapshot is ahead of the applied index, which the node's own snapshots never are.
func isInstall(name string, applied uint64) bool {
	var term, index uint64
	id, _, _ := strings.Cut(strings.TrimPrefix(name, snapshotsDir+"/"), "/")
	n, _ := fmt.Sscanf(id, "%d-%d-", &term, &index)
	return strings.HasPrefix(name, snapshotsDir) && n == 2 && index > applied
}

func (d *director) follower() int { return (d.cluster.Leader() + 1) % Nodes }

// snapshotsToTruncate is the number of snapshots after which all earlier log entries are gone. A
// node retains two snapshots and some log before them.
const snapshotsToTruncate = 4

// makeLagging crashes a follower and restarts it once the others have truncated the entries that it
// lacks, so that it needs a snapshot.
func (d *director) makeLagging(ctx context.Context) (i int, applied uint64) {
	i = d.follower()
	applied, _ = d.cluster.Server(i).Machine().Applied()
	d.cluster.Crash(i, 0)
	taken := map[int]uint64{}
	for _, j := range d.cluster.Up() {
		taken[j] = d.cluster.Server(j).Node().Stats().Snapshots
	}
	await(10*time.Second, func() bool {
		for j, before := range taken {
			if d.cluster.Server(j).Node().Stats().Snapshots < before+snapshotsToTruncate {
				return false
			}
		}
		return true
	})
	d.start(i)
	return i, applied
}

func (d *director) crashBeforeTruncate(ctx context.Context) bool {
	i := d.cluster.Leader()
	var named, durable atomic.Bool
	triggered := d.at(i, func(op vfs.Op, name string) bool {
		switch {
		case op == vfs.OpRename && path.Dir(name) == snapshotsDir && !strings.HasSuffix(name, ".tmp"):
			named.Store(true)
		case named.Load() && op == vfs.OpSyncDir && name == snapshotsDir:
			durable.Store(true)
		case durable.Load() && op == vfs.OpWrite && name == logDir+"/mark":
			return true
		}
		return false
	}, powerOff)
	reached := awaitClosed(ctx, triggered)
	d.cluster.Crash(i, 0)
	d.start(i)
	return reached
}

func (d *director) crashInInstall(ctx context.Context) bool {
	i, applied := d.makeLagging(ctx)
	reached := awaitClosed(ctx, d.at(i, func(op vfs.Op, name string) bool { return op == vfs.OpSync && isInstall(name, applied) }, powerOff))
	d.cluster.Crash(i, 0)
	d.start(i)
	return reached
}

func (d *director) crashAfterInstall(ctx context.Context) bool {
	i, applied := d.makeLagging(ctx)
	var named atomic.Bool
	reached := awaitClosed(ctx, d.at(i, func(op vfs.Op, name string) bool {
		if op == vfs.OpRename && isInstall(name, applied) {
			named.Store(true)
		}
		return named.Load() && strings.HasPrefix(name, logDir)
	}, powerOff))
	d.cluster.Crash(i, 0)
	d.start(i)
	return reached
}

func (d *director) transferInInstall(ctx context.Context) bool {
	i, applied := d.makeLagging(ctx)
	leader, moved := d.cluster.Leader(), make(chan struct{})
	triggered := d.at(i, func(op vfs.Op, name string) bool { return op == vfs.OpSync && isInstall(name, applied) }, func(*trap) { <-moved })
	reached := awaitClosed(ctx, triggered)
	d.transfer(ctx, 0)
	reached = await(time.Second, func() bool { now := d.cluster.Leader(); return now >= 0 && now != leader }) && reached
	close(moved)
	return reached
}

func (d *director) depose(ctx context.Context) bool {
	i := d.cluster.Leader()
	names := d.cluster.Names()
	for _, other := range names {
		if other != names[i] {
			d.cutBoth(names[i], other)
		}
	}
	if !await(10*time.Second, func() bool { l := d.cluster.Leader(); return l >= 0 && l != i }) {
		return false
	}
	triggered := d.at(i, func(op vfs.Op, name string) bool { return op == vfs.OpTruncate && strings.HasPrefix(name, logDir) }, func(*trap) {})
	d.cluster.Net.Heal()
	return awaitClosed(ctx, triggered)
}

// powerCutInSync cuts all power while the leader's fsync is blocked and only one follower has the
// newest entries. That follower restarts last, so those entries must not have been confirmed.
func (d *director) powerCutInSync(ctx context.Context) bool {
	leader, names := d.cluster.Leader(), d.cluster.Names()
	behind, last := (leader+1)%Nodes, (leader+2)%Nodes
	d.cutBoth(names[leader], names[behind])
	over := make(chan struct{})
	triggered := d.at(leader, func(op vfs.Op, name string) bool { return op == vfs.OpSync && strings.HasPrefix(name, logDir+"/seg-") }, func(t *trap) {
		<-over
		powerOff(t)
	})
	reached := awaitClosed(ctx, triggered)
	pause(ctx, 200*time.Millisecond) // let more entries reach the follower that is still connected
	for i := range Nodes {
		d.cluster.Crash(i, 0)
	}
	close(over)
	d.cluster.Net.Heal()
	d.start(leader)
	d.start(behind)
	reached = await(10*time.Second, func() bool { return d.cluster.Leader() >= 0 }) && reached
	pause(ctx, time.Second)
	d.start(last)
	return reached
}

// restartAll restarts the nodes in quick succession, the leader last. The cluster is never down as
// a whole, so it must keep its own clock and not adopt the new leader's wall clock (rules 13 and
// 14).
func (d *director) restartAll(ctx context.Context) bool {
	const wrong = time.Hour
	leader := d.cluster.Leader()
	for off := range Nodes {
		i := (leader + 1 + off) % Nodes
		d.cluster.machines[i].clock.Store(int64(wrong))
		if !d.restartAndWait(i) {
			return false
		}
	}
	pause(ctx, 2*time.Second) // let clients advance the cluster's clock
	ahead := time.Until(time.UnixMilli(d.cluster.Server(d.cluster.Leader()).Machine().Clock()))
	if ahead > wrong/2 {
		d.history.Violation("the cluster adopted the wall clock of a restarted node and is %v ahead", ahead)
	}
	return true
}
