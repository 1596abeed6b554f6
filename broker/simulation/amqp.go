package simulation

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/broker/history/amqpcheck"
	"github.com/warrenmq/warren/broker/history/mqttcheck"
	"github.com/warrenmq/warren/broker/internal/test/nativecheck"
	"github.com/warrenmq/warren/broker/internal/test/streamcheck"
	"github.com/warrenmq/warren/fsm"
)

// The AMQP clients are slow, to keep a run cheap, except in a burst around the start of a fault.
const (
	amqpPace     = time.Second
	failoverPace = 400 * time.Millisecond // in runs without other clients
	amqpPatience = 45 * time.Second
	burstLead    = 20 * time.Millisecond // before the fault
	burstEvery   = 4                     // faults, in runs with other clients
	burstLength  = 40 * time.Millisecond
)

// amqpClients runs the clients of package amqpcheck on every node, and judges their closes.
type amqpClients struct {
	*amqpcheck.Workload
	mqtt    *mqttcheck.Workload   // shares the bursts; may be nil
	stream  *streamcheck.Workload // likewise
	cluster *Cluster
	history *history.History
	origin  time.Time // of the history
	faults  int       // calls of beforeFault

	mu      sync.Mutex
	relayed map[string]bool // clients that dialled below the feature level of resumable sessions; guarded by mu
}

// amqpReport holds the figures of the AMQP clients, for one run or several.
type amqpReport struct {
	amqpcheck.Counts
	LeaderChanges int
	Survived      int            // sum over all connections of the leader changes that they outlived
	Consuming     int            // the part of Survived that is due to connections with consumers
	Closed        map[string]int // connections that the broker closed, by justification
}

// startAMQP starts the clients. It returns nil after recording a violation if that fails.
func startAMQP(c *Cluster, h *history.History, origin time.Time, seed uint64) *amqpClients {
	a := &amqpClients{cluster: c, history: h, origin: origin, relayed: map[string]bool{}}
	pace := amqpPace
	if c.failovers {
		pace = failoverPace
	}
	a.Workload = amqpcheck.New(amqpcheck.Config{Nodes: Nodes, Dial: a.dial, User: "guest", Password: "guest", Vhost: "/",
		Seed: seed, History: h, Pace: pace, Patience: amqpPatience, Accepted: a.accepted})
	ctx, cancel := context.WithTimeout(context.Background(), formTimeout)
	defer cancel()
	if err := a.Start(ctx); err != nil {
		h.Violation("%v", err)
		return nil
	}
	if c.mqtt {
		a.mqtt = startMQTT(c, h, seed)
	}
	if c.stream {
		a.stream = startStreamProtocol(c, h, seed)
	}
	a.watchStreams()
	a.startWorkers()
	return a
}

// startWorkers starts the workers whose jobs must use no attempt, once every node guarantees that.
func (a *amqpClients) startWorkers() {
	up := a.cluster.Up()
	if len(up) == Nodes && !slices.ContainsFunc(up, func(i int) bool {
		return a.cluster.Server(i).Machine().FeatureLevel() < fsm.MaxFeatureLevel()
	}) {
		a.StartWorkers()
	}
}

// watchStreams starts the clients of streams once the feature level allows it, and shows the checker
// the cursors that each node has applied.
func (a *amqpClients) watchStreams() {
	for _, i := range a.cluster.Up() {
		m := a.cluster.Server(i).Machine()
		if m.FeatureLevel() < fsm.LevelStreams {
			continue
		}
		a.StartStreams()
		vhost, _ := m.Vhost("/")
		for _, q := range m.Queues(vhost.Number) {
			for _, c := range m.Cursors(q.Number) {
				a.CursorAt(q.Name, c.Name, c.Next-1) // the state machine counts from 1
			}
		}
	}
}

// beforeFault lets the next fault find operations in flight, if a burst is due. native may be nil.
func (a *amqpClients) beforeFault(ctx context.Context, native *nativecheck.Workload) {
	a.watchStreams()
	a.startWorkers()
	a.faults++
	if a.cluster.failovers || a.faults%burstEvery == 1 {
		a.Burst(burstLength)
		if a.mqtt != nil {
			a.mqtt.Burst(burstLength)
		}
		if a.stream != nil {
			a.stream.Burst(burstLength)
		}
		if native != nil {
			native.Burst(burstLength)
		}
		pause(ctx, burstLead)
	}
}

func (a *amqpClients) dial(ctx context.Context, client string, i int) (net.Conn, error) {
	if !a.cluster.timeline.isResumable(a.cluster.machines[i].name) {
		a.mu.Lock()
		a.relayed[client] = true
		a.mu.Unlock()
	}
	return a.cluster.DialAMQP(ctx, client, i)
}

func (a *amqpClients) accepted(queue string) (uint64, bool) {
	leader := a.cluster.Leader()
	if leader < 0 {
		return 0, false
	}
	m := a.cluster.Server(leader).Machine()
	vhost, _ := m.Vhost("/")
	q, found := m.Queue(vhost.Number, queue)
	return q.Next - 1, found
}

// finish stops the clients after the last fault, and runs their checks.
func (a *amqpClients) finish() amqpcheck.Result {
	if len(a.relayedClients()) == 0 { // relayed connections have no records
		a.compareRecords()
	}
	result := a.Finish()
	a.compareRecords()
	return result
}

func (a *amqpClients) relayedClients() map[string]bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.relayed)
}

// compareRecords waits until every replica has one session record for each open connection.
func (a *amqpClients) compareRecords() {
	var state string
	if !await(drainTimeout, func() bool {
		want := map[string]int{}
		for i, n := range a.Open() {
			if n > 0 && slices.Contains(a.cluster.Up(), i) {
				want[a.cluster.Server(i).Node().Self().Server] = n
			}
		}
		for _, i := range a.cluster.Up() {
			got := map[string]int{}
			for _, r := range a.cluster.Server(i).Machine().SessionRecords() {
				if r.Holder != "" { // otherwise it is a native client's
					got[r.Holder]++
				}
			}
			if !maps.Equal(got, want) {
				state = fmt.Sprintf("node %s has %v, want %v", a.cluster.machines[i].name, got, want)
				return false
			}
		}
		return true
	}) {
		a.history.Violation("the session records did not match the open AMQP connections within %v: %s", drainTimeout, state)
	}
}

// judge records a violation for each close that no fault justifies. All nodes must have stopped.
func (a *amqpClients) judge(result amqpcheck.Result) amqpReport {
	t, relayed := a.cluster.timeline, a.relayedClients()
	r := amqpReport{Counts: result.Counts, LeaderChanges: -1, Closed: map[string]int{}}
	for _, l := range t.leaderships {
		if !l.serving.IsZero() {
			r.LeaderChanges++
		}
	}
	for _, c := range result.Connections {
		r.Survived += t.survived(c)
		if c.Consumes {
			r.Consuming += t.survived(c)
		}
		if !c.Forced {
			continue
		}
		if why := t.justify(c, a.cluster.machines[c.Node].name, !relayed[c.Client]); why != noJustification {
			r.Closed[why]++
			continue
		}
		a.history.Violation("UNJUSTIFIED CLOSE: connection %s, opened at %.3fs and last served at %.3fs, ended at %.3fs with %d %q; %s",
			c.Client, c.Opened.Sub(a.origin).Seconds(), c.Served.Sub(a.origin).Seconds(), c.Ended.Sub(a.origin).Seconds(), c.Code, c.Text,
			t.describe(a.origin, c.Served.Add(-catchUpTime), c.Ended))
	}
	return r
}
