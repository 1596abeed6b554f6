package chaos

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/abuse"
)

// abuseHeartbeat is the heartbeat interval of the well-behaved clients during a bad-input run. It
// is long, so that a busy machine does not disconnect them.
const abuseHeartbeat = 20 * time.Second

// maxAbuseGap is the longest that attacks may delay a healthy client.
const maxAbuseGap = 10 * time.Second

// attackInterval is the pause between repetitions of an attack on one address. The run tests the
// effect of bad input, not the capacity of the machine.
const attackInterval = 20 * time.Millisecond

// Abuse starts a cluster and sends bad input to all its ports for o.Duration while healthy clients
// publish and consume. No healthy client may lose its connection, and the nodes may not leak
// resources.
func Abuse(ctx context.Context, o Options) (report AbuseReport, err error) {
	if o.Duration <= 0 || o.Rate <= 0 {
		return report, errors.New("the duration and the rate must be above zero")
	}
	r, err := open(ctx, o)
	if err != nil {
		return report, err
	}
	defer func() { report.Dir, err = r.close(ctx, err) }()
	before, err := r.cluster.resources(ctx, 0)
	if err != nil {
		return report, err
	}
	r.setUpClients(abuseHeartbeat)
	if err := r.declareSteady(ctx); err != nil {
		return report, err
	}
	r.phases.begin(ctx)
	defer r.phases.end()
	meters := r.startSteady()
	if err := r.awaitProgress(ctx, meters); err != nil {
		return report, err
	}
	leader, lost := r.cluster.leader(ctx), r.native.Lost()
	for _, m := range meters {
		m.reset()
	}
	attacks := r.attack(ctx)
	if now := r.cluster.leader(ctx); now != leader {
		r.history.Violation("the leader changed from node %d to node %d during the attacks", leader+1, now+1)
	}
	if err := r.awaitProgress(ctx, meters); err != nil {
		r.reportError("after the attacks: ", err)
	}
	if lost = r.native.Lost() - lost; lost > 0 { // native sessions reconnect silently, so check them separately
		r.history.Violation("%d healthy native clients lost their connection", lost)
	}
	r.checkHealthyClients(meters)
	r.stopPublishing()
	r.publishers.Wait()
	r.drain(ctx)
	r.reportError("", r.awaitResourcesReleased(ctx, before))
	return AbuseReport{Result: r.finish(), Attacks: attacks, Gaps: r.gaps(meters)}, ctx.Err()
}

// checkHealthyClients reports a violation for each healthy client that lost its connection or
// waited longer than maxAbuseGap.
func (r *run) checkHealthyClients(meters []*gapMeter) {
	for _, m := range meters {
		_, gap := m.get()
		m.gaps.add(gap)
		if m.lost.Load() > 0 {
			r.history.Violation("a healthy %s client lost its connection %d times", m.protocol, m.lost.Load())
		}
		if gap > maxAbuseGap {
			r.history.Violation("a healthy %s client waited %v for %s", m.protocol, gap, m.event)
		}
	}
}

// attack repeats every attack against each of its addresses for the duration of the run. It returns
// the number of repetitions by attack name.
func (r *run) attack(ctx context.Context) map[string]int64 {
	ctx, cancel := context.WithTimeout(ctx, r.Duration)
	defer cancel()
	from := abuse.Client{Dial: r.cluster.net.Dial, TLS: r.cluster.access.TLS}
	from.User, from.Password = r.cluster.access.Credentials()
	var work sync.WaitGroup
	counts := make([]atomic.Int64, len(abuse.Attacks))
	for i, attack := range abuse.Attacks {
		for node := range r.cluster.nodes {
			for _, address := range attack.At(r.cluster.ports(node)) {
				work.Go(func() {
					for poll.Sleep(ctx, attackInterval) {
						attack.Do(ctx, from, address)
						counts[i].Add(1)
					}
				})
			}
		}
	}
	work.Wait()
	made, all := map[string]int64{}, int64(0)
	for i, attack := range abuse.Attacks {
		made[attack.Name] = counts[i].Load()
		all += made[attack.Name]
	}
	r.logf("finished %d attacks of %d kinds", all, len(made))
	return made
}

// ports returns the addresses at which a node listens.
func (c *cluster) ports(node int) abuse.Ports {
	a := c.net.Reach(node)
	p := abuse.Ports{Native: a.Native, AMQP: a.AMQP, HTTP: a.HTTP, Raft: a.Raft, Gossip: a.Gossip}
	if c.access.TLS != nil {
		p.AMQPS = a.AMQPS
	}
	return p
}
