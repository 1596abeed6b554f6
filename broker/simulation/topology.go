package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/client"
)

// plainQueues exist in every run, and are all bound to the fanout exchange.
var plainQueues = []string{"q1", "q2", "q3"}

const fanout = "fan"

// plan describes a queue that exists for the whole run, and its expected behaviour.
type plan struct {
	name      string
	arguments map[string]any
	history.Rules
	consumed    bool // the queue is consumed throughout the run, not only at the end
	ownConsumer bool // by a long-lived consumer of its own
	polled      bool // the queue is also read with basic.get
	limit       int  // maximum number of ready messages; 0 means unlimited
}

// Names of the queues that the workload treats specially.
const (
	deadQueue     = "dead"   // receives dead letters
	delayedQueue  = "late"   // receives delayed messages
	dedupQueue    = "once"   // deduplicates by the header "id"
	fullQueue     = "full"   // rejects publishes when full; emptied by purging, as requeues could exceed its limit
	priorityQueue = "ranked" // a priority queue
)

// maxReady is the length limit of limited queues; it is small so that it is reached often.
// maxPriority is the highest priority of the priority queue.
const (
	maxReady    = 4
	maxPriority = 4
)

// withDeadLettering adds the arguments that send a queue's dead letters to deadQueue.
func withDeadLettering(more map[string]any) map[string]any {
	more["x-dead-letter-exchange"], more["x-dead-letter-routing-key"] = "", deadQueue
	return more
}

// featureQueues each exercise one queue feature. Every run uses three of them.
var featureQueues = []plan{
	{name: "short", polled: true, Rules: history.Rules{Dead: deadQueue}, arguments: withDeadLettering(map[string]any{"x-message-ttl": 300})},
	{name: "rolling", polled: true, limit: maxReady, Rules: history.Rules{Dead: deadQueue}, arguments: withDeadLettering(map[string]any{"x-max-length": maxReady})},
	{name: "retried", consumed: true, Rules: history.Rules{Dead: deadQueue}, arguments: withDeadLettering(map[string]any{"x-delayed-retry-min": 50, "x-delayed-retry-max": 500, "x-delivery-limit": 4})},
	{name: fullQueue, limit: maxReady, Rules: history.Rules{Refuses: true, Lossy: true}, arguments: map[string]any{"x-max-length": maxReady, "x-overflow": "reject-publish"}},
	{name: "capped", consumed: true, polled: true, Rules: history.Rules{Dead: deadQueue}, arguments: withDeadLettering(map[string]any{"x-max-length": maxReady})},
	{name: delayedQueue, consumed: true, Rules: history.Rules{Unordered: true}},
	{name: dedupQueue, Rules: history.Rules{Once: true, Unordered: true}, arguments: map[string]any{"x-deduplication-header": "id"}},
	{name: priorityQueue, consumed: true, polled: true, arguments: map[string]any{"x-max-priority": maxPriority}},
}

// choosePlans picks the queues of a run.
func choosePlans(r *rand.Rand) (plans []plan) {
	for _, q := range plainQueues {
		plans = append(plans, plan{name: q, consumed: true, polled: true})
	}
	plans = append(plans, plan{name: deadQueue, consumed: true, Rules: history.Rules{Unordered: true}}, plan{name: visitedQueue},
		plan{name: steady, consumed: true, ownConsumer: true, Rules: history.Rules{Awaited: true}})
	plans = append(plans, plan{name: backlogQueue, polled: true},
		plan{name: jobQueue, consumed: true, ownConsumer: true, Rules: history.Rules{MaxMarked: maxMarkedJobs}})
	for _, q := range []string{meteredQueue, fairQueue} {
		plans = append(plans, plan{name: q, consumed: true, ownConsumer: true, Rules: history.Rules{Unordered: true}})
	}
	for _, i := range r.Perm(len(featureQueues))[:3] {
		plans = append(plans, featureQueues[i])
	}
	return plans
}

// queueNames returns the names of the planned queues that satisfy match.
func (w *Workload) queueNames(match func(plan) bool) (names []string) {
	for _, p := range w.plans {
		if match(p) {
			names = append(names, p.name)
		}
	}
	return names
}

// Declare declares the run's queues, exchange and bindings.
func (w *Workload) Declare(ctx context.Context) error {
	a := w.connect(ctx, "c0", rand.New(rand.NewPCG(0, 0)))
	if a == nil {
		return fmt.Errorf("no leader to declare the topology on: %w", ctx.Err())
	}
	defer a.conn.Close(ctx)
	for _, p := range w.plans {
		w.history.Queue(p.name, p.Rules)
		if _, err := a.ch.DeclareQueue(ctx, client.Queue{Name: p.name, Durable: true, Arguments: p.arguments}); err != nil {
			return err
		}
	}
	if err := a.ch.DeclareExchange(ctx, client.Exchange{Name: fanout, Kind: "fanout", Durable: true}); err != nil {
		return err
	}
	for _, q := range plainQueues {
		if err := a.ch.Bind(ctx, fanout, q, "", nil); err != nil {
			return err
		}
	}
	return nil
}

// publish is a message with its exchange and routing key.
type publish struct {
	exchange, key string
	client.Message
}

// compose creates a message for a random destination and records it in the history.
func (w *Workload) compose(r *rand.Rand, publisher string, number int) publish {
	if r.IntN(4) == 0 {
		id := w.history.Publishing(publisher, number, plainQueues...)
		return publish{fanout, "", client.Message{MessageID: id, Body: history.Body(r, id)}}
	}
	key := plainQueues[r.IntN(len(plainQueues))]
	if r.IntN(4) == 0 {
		key = w.plans[r.IntN(len(w.plans))].name
	}
	id := w.history.Publishing(publisher, number, key)
	m := client.Message{MessageID: id, Body: history.Body(r, id)}
	switch key {
	case dedupQueue:
		m.Headers = map[string]any{"id": id}
	case delayedQueue:
		delay := time.Duration(1+r.IntN(3000)) * time.Millisecond
		m.Headers = map[string]any{"x-delay": strconv.FormatInt(delay.Milliseconds(), 10)}
		w.history.Delayed(id, time.Now().Add(w.cluster.earliest(delay)))
	case priorityQueue:
		m.Priority = uint8(r.IntN(maxPriority + 2))
		w.history.Ranked(id, min(m.Priority, maxPriority))
	}
	return publish{"", key, m}
}

// checkLimits checks that no queue exceeds its length limit, and occasionally purges fullQueue.
func (w *Workload) checkLimits(ctx context.Context, a *agent) {
	for _, p := range w.plans {
		if p.limit == 0 {
			continue
		}
		s, err := a.ch.DeclareQueue(ctx, client.Queue{Name: p.name, Durable: true, Arguments: p.arguments})
		if err == nil && int(s.Messages) > p.limit {
			w.history.Violation("queue %s has %d ready messages, more than its limit of %d", p.name, s.Messages, p.limit)
		}
		if p.name == fullQueue && a.rand.IntN(10) == 0 {
			_, _ = a.ch.Purge(ctx, fullQueue)
			w.checkVhostLimit(ctx, a)
		}
	}
}

// checkVhostLimit checks that every leader counts the run's exchange towards max-exchanges. It waits
// for those that the AMQP and native clients declare, but does not count on them: they are deleted at
// the end.
func (w *Workload) checkVhostLimit(ctx context.Context, a *agent) {
	if declared, _ := a.conn.Exchanges(ctx, "ac-"); len(declared) < 2 {
		return
	}
	if declared, _ := a.conn.Exchanges(ctx, "nc-"); len(declared) < 1 {
		return
	}
	if a.conn.PutLimit(ctx, client.Limit{Name: "max-exchanges", Value: 1}) == nil &&
		a.ch.DeclareExchange(ctx, client.Exchange{Name: "another", Kind: "fanout"}) == nil {
		w.history.Violation("another exchange was declared although max-exchanges is 1")
	}
}
