package amqpcheck

import (
	"math/rand/v2"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// A job has one attempt. Its workers never give it back, so only Warren can use that attempt.
const (
	jobQueue    = "ac-jobs"
	failedQueue = "ac-failed" // gets the jobs whose attempt was used, and must stay empty
	heldJobs    = 2           // that a worker keeps unacknowledged
)

var oneAttempt = amqp091.Map{"x-delivery-limit": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": failedQueue}

var workerRole = role{name: "work", life: 600, consumes: true, neverCrashes: true, scripts: []script{work, watchFailed}}

// StartWorkers starts a worker on each node that always holds prefetched jobs, and checks that no
// stop, crash or leader change uses an attempt of theirs. Call it between Start and Finish, once all
// nodes are at a feature level that guarantees this. Further calls do nothing.
func (w *Workload) StartWorkers() {
	if w.working.Swap(true) {
		return
	}
	for node := range w.config.Nodes {
		random := rand.New(rand.NewPCG(w.config.Seed, uint64(2500+node)))
		w.consumers.Go(func() { w.runClient(w.consuming, workerRole, node, random) })
	}
}

// work publishes and consumes jobs. It acknowledges all that it holds before its channel closes.
func work(ch *channel) {
	ackAllBut := func(keep int) {
		for len(ch.held) > keep && !ch.failed {
			ch.settle(ch.held[0], ack)
		}
	}
	ch.onDelivery = func(d delivery) { ch.hold(jobQueue, d) }
	ch.selectConfirms()
	ch.call(&amqp091.BasicQos{PrefetchCount: 4 * heldJobs})
	ch.call(&amqp091.BasicConsume{Queue: jobQueue, ConsumerTag: "jobs"})
	for ; ch.running(); ch.pause() {
		if ch.draining() {
			ackAllBut(0)
			continue
		}
		ackAllBut(heldJobs)
		ch.publish(ch.toShared(jobQueue))
		ch.awaitConfirms(0)
	}
	ch.call(&amqp091.BasicCancel{ConsumerTag: "jobs"})
	ackAllBut(0)
}

// watchFailed reports each job that reaches failedQueue.
func watchFailed(ch *channel) {
	ch.onDelivery = func(d delivery) { ch.w.ledger.failed(d.id) }
	ch.call(&amqp091.BasicConsume{Queue: failedQueue, ConsumerTag: "failed", NoAck: true})
	for ch.running() {
		ch.handleUntil(ch.w.config.Patience, ch.life.Done(), nil, func() bool { return false })
	}
}

// failed records that a job was dead-lettered.
func (l *ledger) failed(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if m := l.messages[id]; m != nil {
		m.enqueued, m.seen, m.settled = true, true, true
	}
	l.history.Violation("ATTEMPT: job %s used its only attempt, although no AMQP worker crashed or gave it back", id)
}
