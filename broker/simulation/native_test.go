package simulation

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nativecheck"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm"
)

// The checks of package nativecheck must find what is planted in a real cluster, and nothing in
// plain leader changes.
func TestPlantedNativeFaults(t *testing.T) {
	for name, c := range map[string]struct {
		want  string // "" for no violation
		plant func(context.Context, *Nemesis)
	}{
		"nothing": {"", func(ctx context.Context, n *Nemesis) {
			for _, change := range []func(*Nemesis, context.Context, int){
				(*Nemesis).transfer, (*Nemesis).restart, func(n *Nemesis, _ context.Context, i int) { n.cluster.Crash(i, 0) },
			} {
				n.native.Burst(burstLength)
				pause(ctx, burstLead)
				change(n, ctx, n.cluster.Leader())
				pause(ctx, 3*time.Second)
			}
		}},
		"gap":                {"LOST: nc-sub2", dropDuringBurst("nc-sub2")},
		"lost job":           {"LOST: no native worker", dropDuringBurst("nc-jobs")},
		"repeat":             {"DUPLICATE: nc-", repeatFirstMessage},
		"cancelled consumer": {"ENDED: nc-work", replaceJobQueue},
		"Loss without a recorded fault": {"UNJUSTIFIED LOSS: nc-sub2", func(_ context.Context, n *Nemesis) {
			n.cluster.Net.Reset("nc-sub2")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := simulateNative(t, c.plant)
			found := slices.ContainsFunc(r.Violations, func(v string) bool { return strings.Contains(v, c.want) })
			if found != (c.want != "") {
				t.Errorf("got violations %q, want %q", r.Violations, c.want)
			}
			if c.want == "" && (r.native.Resumed < 6 || len(r.native.Losses) > 0) {
				t.Errorf("got %+v, want two subscribers that resume three times, and no loss", r.native)
			}
		})
	}
}

// dropDuringBurst removes the newest messages of a queue while its consumers lag.
func dropDuringBurst(queue string) func(context.Context, *Nemesis) {
	return func(ctx context.Context, n *Nemesis) {
		n.native.Burst(time.Second)
		pause(ctx, time.Second)
		leader := n.cluster.Server(n.cluster.Leader())
		vhost, _ := leader.Machine().Vhost("/")
		q, _ := leader.Machine().Queue(vhost.Number, queue)
		var b fsm.Batch
		b.Begin(leader.Node().Leadership().Term, 0, 0, 0)
		b.Append(&fsm.Settle{Queue: q.Number, Kind: fsm.Acknowledge, Runs: []fsm.Run{{From: q.Next - 2, To: q.Next - 1}}})
		leader.Node().Propose(b.Finish(), func(error) {})
	}
}

func repeatFirstMessage(ctx context.Context, n *Nemesis) {
	w := &Workload{cluster: n.cluster}
	if a := w.connect(ctx, "repeater", n.rand); a != nil {
		_, _ = a.ch.Publish(ctx, "nc-feed", "", client.Message{Body: []byte("0")}) // a failure plants nothing
		_ = a.conn.Close(ctx)
	}
}

// replaceJobQueue makes the broker cancel the workers' consumers. A failure plants nothing.
func replaceJobQueue(ctx context.Context, n *Nemesis) {
	w := &Workload{cluster: n.cluster}
	if a := w.connect(ctx, "deleter", n.rand); a != nil {
		_, _ = a.ch.DeleteQueue(ctx, "nc-jobs", false, false)
		_, _ = a.ch.DeclareQueue(ctx, client.Queue{Name: "nc-jobs", Durable: true})
		_ = a.ch.Bind(ctx, "nc-feed", "nc-jobs", "", nil)
		_ = a.conn.Close(ctx)
	}
}

// Random faults rarely keep a client away from a new leader for long enough.
func TestLateNativeClientsAreJustified(t *testing.T) {
	for _, away := range []time.Duration{4 * time.Second, 18 * time.Second} {
		r := simulateNative(t, func(ctx context.Context, n *Nemesis) {
			n.native.Burst(time.Second) // so that the clients hold deliveries
			pause(ctx, time.Second)
			for _, node := range n.cluster.Names() {
				n.cutBoth(node, nativecheck.ExposedSubscriber)
				n.cutBoth(node, nativecheck.ExposedWorker)
			}
			n.cluster.Crash(n.cluster.Leader(), 0)
			pause(ctx, away)
		})
		if len(r.Violations) > 0 || r.native.Losses[nativecheck.Late] == 0 {
			t.Errorf("away for %v: got violations %q and losses %v, want only late clients", away, r.Violations, r.native.Losses)
		}
	}
}

func TestFrozenNativeClientsLoseNothing(t *testing.T) {
	r := simulateNative(t, func(ctx context.Context, n *Nemesis) {
		for _, length := range []time.Duration{3 * time.Second, nativecheck.MaxFreeze} {
			n.native.Burst(burstLength)
			pause(ctx, burstLead)
			thaw := n.native.Freeze()
			pause(ctx, length)
			thaw()
			pause(ctx, time.Second)
		}
	})
	if len(r.Violations) > 0 || len(r.native.Losses) > 0 {
		t.Errorf("got violations %q and losses %v, want none", r.Violations, r.native.Losses)
	}
}

// A late client's resumption waits for the log, so a transfer can end the leadership in the middle of it.
func TestConsumersOutlastTransferWhileResuming(t *testing.T) {
	r := simulateNative(t, func(ctx context.Context, n *Nemesis) {
		ctx = context.WithoutCancel(ctx) // the rounds outlast faultDuration
		for delay := range 12 {
			thaw := n.native.Freeze()
			n.transfer(ctx, 0)
			pause(ctx, 2500*time.Millisecond)
			var thawing sync.WaitGroup
			thawing.Go(thaw)
			pause(ctx, time.Duration(delay)*time.Millisecond/2)
			n.transfer(ctx, 0)
			thawing.Wait()
			pause(ctx, 500*time.Millisecond)
		}
	})
	if len(r.Violations) > 0 {
		t.Errorf("got violations %q", r.Violations)
	}
}

// simulateNative runs only the clients of package nativecheck, and injects a fault once they work.
func simulateNative(t *testing.T, inject func(context.Context, *Nemesis)) Report {
	return simulate(t, *first, func(c *Cluster) {
		c.failovers, c.nativeOnly = true, true
		c.Harm = func(ctx context.Context, n *Nemesis) {
			pause(ctx, 2*time.Second)
			inject(ctx, n)
		}
	})
}
