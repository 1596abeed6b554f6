package simulation

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/testenv"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

const minDiskFree = 4 << 20 // bytes

// measuredFiles reports little free space while full is set. Its writes still succeed.
type measuredFiles struct {
	vfs.FS
	full *atomic.Bool
}

func (f measuredFiles) Free(string) (uint64, error) {
	if f.full.Load() {
		return minDiskFree / 2, nil
	}
	return 1 << 40, nil
}

// TestFullDisks fills one disk after another, and adds a second fault while each is full.
func TestFullDisks(t *testing.T) {
	runSeeds(t, testenv.Scaled(1, 2), 0, func(_ uint64, c *Cluster) {
		full := map[string]*atomic.Bool{}
		for _, m := range c.machines {
			full[m.name] = new(atomic.Bool)
		}
		c.alarms = true
		c.Configure = func(s *server.Config) {
			s.MinDiskFree, s.Cluster.Files = minDiskFree, measuredFiles{s.Cluster.Files, full[s.Cluster.NodeID]}
		}
		fill := func(i int, meanwhile func()) {
			disk := full[c.machines[i].name]
			defer disk.Store(disk.Swap(true))
			meanwhile()
		}
		fillAnother := func(n *Nemesis, ctx context.Context, i int) { fill(i, func() { n.hold(ctx, 2*time.Second) }) }
		second := []func(*Nemesis, context.Context, int){fillAnother, (*Nemesis).crash, (*Nemesis).transfer, (*Nemesis).partition}
		c.Harm = func(ctx context.Context, n *Nemesis) {
			for ctx.Err() == nil {
				n.Did["full disk"]++
				fill(n.victim(), func() {
					n.hold(ctx, 3*time.Second)
					second[n.rand.IntN(len(second))](n, ctx, n.victim())
				})
				n.checkNodes()
				n.hold(ctx, 2*time.Second)
			}
		}
	})
}
