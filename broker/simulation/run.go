package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/broker/history/amqpcheck"
	"github.com/warrenmq/warren/broker/history/mqttcheck"
	"github.com/warrenmq/warren/broker/internal/test/nativecheck"
	"github.com/warrenmq/warren/broker/internal/test/streamcheck"
)

// Timeouts of a run's phases and the polling interval, in virtual time.
const (
	formTimeout  = 20 * time.Second
	drainTimeout = 60 * time.Second
	poll         = 50 * time.Millisecond
)

// Report is the result of [Run]. The run passed if Violations is empty.
type Report struct {
	Violations []string
	Counts     history.Counts
	Did        map[string]int // number of injected faults, by name
	Virtual    time.Duration  // duration of the run in virtual time

	UserChanges int // number of confirmed changes to users and permissions
	Imports     int // number of confirmed imports of definitions
	Shovelled   int // number of confirmed messages that shovels had to move

	amqp      amqpReport
	mqtt      mqttReport
	stream    streamReport
	native    nativecheck.Result
	planned   plannedReport
	accounted tally // what the ledger has covered
	traced    int   // the clients' events that a test has compared with traces
	annotated int64 // the last round of annotations that is known to be committed
}

// Run starts the cluster and runs a client workload while a nemesis injects faults for the given
// duration. It then heals the cluster, drains the queues, compares the nodes' states and checks the
// clients' history. Run must be called inside a synctest bubble, and returns after all nodes and
// clients have stopped.
func Run(c *Cluster, seed uint64, duration time.Duration) (r Report) {
	h := history.New()
	start := time.Now()
	if c.events != nil {
		h.Record(c.events)
	}
	defer func() { r.Virtual = time.Since(start) }()
	if !c.failovers {
		c.committed = &committedLog{}
	}
	for i := range Nodes {
		if err := c.Start(i); err != nil {
			h.Violation("%v", err)
		}
	}
	w := &Workload{cluster: c, history: h, plans: choosePlans(rand.New(rand.NewPCG(seed, 4)))}
	var stopProducing, stopConsuming, endFaultPhase, stopWaiting context.CancelFunc
	w.producing, stopProducing = context.WithCancel(context.Background())
	w.consuming, stopConsuming = context.WithCancel(context.Background())
	w.faultPhase, endFaultPhase = context.WithCancel(context.Background())
	w.waiting, stopWaiting = context.WithCancel(context.Background())
	n := &Nemesis{cluster: c, history: h, seed: seed, rand: rand.New(rand.NewPCG(seed, 3)), Did: map[string]int{}}
	n.lossyNode = n.rand.IntN(Nodes)

	forming, cancel := context.WithTimeout(context.Background(), formTimeout)
	if err := w.Declare(forming); err != nil {
		h.Violation("the cluster did not form: %v", err)
		duration = 0
	}
	cancel()
	if c.Formed != nil {
		c.Formed()
	}
	stream := uint64(10)
	next := func() *rand.Rand { stream++; return rand.New(rand.NewPCG(seed, stream)) }
	var admin *administrator
	var imports *importer
	var accounted *receipts
	if duration > 0 && !c.failovers {
		for i := range 3 {
			name := fmt.Sprintf("p%d", i+1)
			n.clients = append(n.clients, name)
			w.Publish(name, next())
		}
		for i, q := range append(w.queueNames(func(p plan) bool { return p.consumed && !p.ownConsumer }), plainQueues[0]) {
			w.Consume(fmt.Sprintf("s%d", i+1), q, next())
		}
		n.clients = append(n.clients, "g1")
		w.Get("g1", next())
		for i := range Nodes {
			w.Visit(fmt.Sprintf("v%d", i+1), i, next())
		}
		n.clients = append(n.clients, "x1")
		w.Churn("x1", next())
		w.Stay("y1", next())
		n.clients = append(n.clients, "u1")
		admin = w.administer("u1", next())
		n.clients = append(n.clients, "i1")
		imports = w.importDefinitions("i1", next())
		n.clients = append(n.clients, "r1", "r2")
		w.replay("r1", "r2", next())
		w.publishBursts("b1", next())
		w.runJobs("j1", next())
		w.runWorkQueues("w1", next())
		n.clients = append(n.clients, "d1")
		w.reschedule("d1", rand.New(rand.NewPCG(seed, 5)))
		n.clients = append(n.clients, planners...)
		w.planJobs(rand.New(rand.NewPCG(seed, 9)))
		n.clients, n.samples = append(n.clients, accountedHosts...), map[uint64][]sample{}
		accounted = w.runAccounted(rand.New(rand.NewPCG(seed, 1<<32)))
	}
	if duration > 0 {
		if !c.nativeOnly {
			n.amqp = startAMQP(c, h, start, seed)
		}
		n.startNative()
		faultCtx, cancel := context.WithTimeout(context.Background(), duration)
		if c.Harm == nil {
			n.Run(faultCtx)
		} else {
			c.Harm(faultCtx, n)
		}
		n.healAll()
		cancel()
	}
	r.Did, r.annotated = n.Did, n.annotator.committed

	stopProducing()
	if n.native != nil {
		n.native.Finish()
	}
	var amqpResult amqpcheck.Result
	var mqttResult mqttcheck.Result
	var streamResult streamcheck.Result
	if n.amqp != nil {
		if n.amqp.mqtt != nil { // first, because its connections have session records too
			mqttResult = n.amqp.mqtt.Finish()
		}
		if n.amqp.stream != nil {
			streamResult = n.amqp.stream.Finish()
		}
		amqpResult = n.amqp.finish()
	}
	ended := make(chan struct{})
	go func() { w.publishers.Wait(); close(ended) }()
	within := time.After(drainTimeout)
	select {
	case <-ended:
	case <-within:
		h.Violation("publishes were still unconfirmed %v after the faults ended", drainTimeout)
		admin, imports = nil, nil // they may still be running
	}
	endFaultPhase()
	if duration > 0 && !c.failovers {
		for i, q := range w.queueNames(func(p plan) bool { return !p.consumed }) {
			w.Consume(fmt.Sprintf("k%d", i+1), q, next())
		}
	}
	enqueued := n.drain(w)
	stopConsuming()
	if imports != nil {
		n.compareImports(imports)
		r.Imports, r.Shovelled = len(imports.imports), len(imports.messages)
	}
	if duration > 0 {
		n.awaitClientRecordsDeleted()
		n.compareStates()
	}
	if admin != nil {
		n.compareAccounts(admin.confirmed)
		r.UserChanges = admin.changes
	}
	if accounted != nil {
		n.sampleHoldings()
		n.awaitCommittedLog()
	}
	stopWaiting()
	// Clients have stopped waiting, so stopping the nodes causes no false violations.
	for i := range Nodes {
		if err := c.Stop(i); err != nil {
			h.Violation("stopping %s: %v", c.machines[i].name, err)
		}
	}
	w.consumers.Wait()
	<-ended
	c.Wait()
	if accounted != nil {
		var err error
		if r.accounted, err = checkLedger(c.committed.read(), accounted, n.samples); err != nil {
			h.Violation("vhost %s: %v", accountedVhost, err)
		}
	}
	r.planned = w.planned.plannedReport
	if n.amqp != nil {
		r.amqp = n.amqp.judge(amqpResult)
		r.mqtt = mqttReport{mqttResult.Counts, n.amqp.judge(amqpcheck.Result{Connections: mqttResult.Connections}).Survived}
		r.stream = streamReport{streamResult.Counts, n.amqp.judge(amqpcheck.Result{Connections: amqpcheck.StreamProtocolConnections(streamResult)}).Survived}
	}
	if n.native != nil {
		r.native = n.native.Check(c.timeline.forNative(c.Names(), start))
	}
	r.Violations, r.Counts = h.Finish(enqueued)
	return r
}

// drain waits until the queues declared at the start of the run are empty and all other queues are
// deleted. It returns the total number of messages that each queue in plainQueues accepted.
func (n *Nemesis) drain(w *Workload) map[string]uint64 {
	deadline := time.Now().Add(drainTimeout)
	var state string
	for time.Now().Before(deadline) {
		n.checkNodes()
		if leader := n.cluster.Leader(); leader >= 0 {
			m := n.cluster.Server(leader).Machine()
			left, enqueued, names := uint64(0), map[string]uint64{}, []string(nil)
			vhost, _ := m.Vhost("/")
			for _, q := range m.Queues(vhost.Number) {
				if awaitsConsumer := q.AutoDelete && !q.HadConsumer && q.Next > 1; !awaitsConsumer { // see rule 12
					names = append(names, q.Name)
				}
				if slices.ContainsFunc(w.plans, func(p plan) bool { return p.name == q.Name }) {
					left += q.Messages
				}
				if slices.Contains(plainQueues, q.Name) {
					enqueued[q.Name] = q.Next - 1
				}
			}
			others := w.unplanned(names)
			if state = fmt.Sprintf("%d messages remain; undeleted queues: %v", left, others); left == 0 && len(others) == 0 && len(enqueued) > 0 {
				missing := n.history.Missing() // delayed messages are in no queue yet
				if state = fmt.Sprintf("confirmed messages were not delivered: %v", missing); len(missing) == 0 {
					return enqueued
				}
			}
		} else {
			state = "no leader"
		}
		time.Sleep(poll)
	}
	n.history.Violation("the queues were not drained %v after the faults ended: %s", drainTimeout, state)
	return nil
}

// compareStates checks that all nodes have the same state hash at a common index. It first waits
// for any node with known corruption to be repaired.
func (n *Nemesis) compareStates() {
	deadline := time.Now().Add(drainTimeout)
	var state string
	for time.Now().Before(deadline) {
		n.checkNodes()
		lowest := ^uint64(0)
		for _, i := range n.cluster.Up() {
			index, _ := n.cluster.Server(i).Machine().Hash()
			lowest = min(lowest, index)
		}
		var hashes []uint64
		var lines []string
		intact := true
		for _, i := range n.cluster.Up() {
			m := n.cluster.Server(i).Machine()
			applied, _ := m.Applied()
			corrupt, missing := m.Damaged()
			intact = intact && len(corrupt) == 0 && !missing
			hash, known := m.HashAt(lowest)
			if known {
				hashes = append(hashes, hash)
			}
			lines = append(lines, fmt.Sprintf("%s: applied %d, hash %016x at %d (known: %t), intact: %t", n.cluster.machines[i].name, applied, hash, lowest, known, !missing && len(corrupt) == 0))
		}
		state = strings.Join(lines, "; ")
		if intact && len(hashes) == Nodes {
			if slices.Min(hashes) != slices.Max(hashes) {
				n.history.Violation("the nodes' states differ: %s", state)
			}
			return
		}
		time.Sleep(poll)
	}
	n.history.Violation("the nodes did not reach the same index: %s", state)
}
