package chaos

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/clients"
)

// queueSpec describes a queue that exists for the whole run, and the rules that the history checks
// for it.
type queueSpec struct {
	name      string
	arguments map[string]any
	history.Rules
	consumed   bool // has a consumer from the start
	polled     bool // is polled with basic.get
	limit      int  // maximum number of ready messages; 0 means unlimited
	warrenOnly bool // uses a feature that other brokers lack
}

// The exchange and queue names that the clients treat specially.
const (
	fanoutExchange = "fan"  // routes to the three queues that get most of the traffic
	delayedQueue   = "late" // receives delayed messages
	dedupQueue     = "once" // deduplicates by the header "id"
	// rejectingQueue rejects publishes when it is full. It is emptied by purging, because requeued
	// messages could exceed its limit.
	rejectingQueue = "full"

	ttlQueue      = "short"   // has a message TTL
	priorityQueue = "ranked"  // has priorities
	awaitedQueue  = "awaited" // has a consumer that never pauses
	probeQueue    = "probed"  // is reserved for timing the first delivery to a new consumer
)

// The arguments of the queues that have a length limit, priorities or a message TTL.
const (
	maxReady    = 20
	maxPriority = 4
	messageTTL  = 300 * time.Millisecond
)

// withDeadLetterQueue adds the arguments that send a queue's dead letters to the named queue.
func withDeadLetterQueue(queue string, arguments map[string]any) map[string]any {
	arguments["x-dead-letter-exchange"], arguments["x-dead-letter-routing-key"] = "", queue
	return arguments
}

// queueSpecs lists all queues. The first three, called the plain queues, get most of the traffic
// and all transactions.
var queueSpecs = []queueSpec{
	{name: "q1", consumed: true, polled: true},
	{name: "q2", consumed: true, polled: true},
	{name: "q3", consumed: true, polled: true},
	{name: "kept", Rules: history.Rules{Once: true}},
	{name: "dead", Rules: history.Rules{Unordered: true}, consumed: true},
	{name: ttlQueue, polled: true, Rules: history.Rules{Dead: "dead"}, arguments: withDeadLetterQueue("dead", map[string]any{"x-message-ttl": messageTTL.Milliseconds()})},
	{name: "aging", Rules: history.Rules{Dead: "dead", Life: messageTTL*9/10 - clockTolerance}, arguments: withDeadLetterQueue("dead", map[string]any{"x-message-ttl": messageTTL.Milliseconds()})},
	{name: "rolling", polled: true, limit: maxReady, Rules: history.Rules{Dead: "dead"}, arguments: withDeadLetterQueue("dead", map[string]any{"x-max-length": maxReady})},
	{name: rejectingQueue, limit: maxReady, Rules: history.Rules{Refuses: true, Lossy: true}, arguments: map[string]any{"x-max-length": maxReady, "x-overflow": "reject-publish"}},
	{name: "retried", consumed: true, Rules: history.Rules{Dead: "dead"}, arguments: withDeadLetterQueue("dead", map[string]any{"x-delayed-retry-min": 50, "x-delayed-retry-max": 500, "x-delivery-limit": 4})},
	{name: priorityQueue, consumed: true, polled: true, arguments: map[string]any{"x-max-priority": maxPriority}},
	{name: delayedQueue, consumed: true, warrenOnly: true, Rules: history.Rules{Unordered: true}},
	{name: dedupQueue, warrenOnly: true, Rules: history.Rules{Once: true, Unordered: true}, arguments: map[string]any{"x-deduplication-header": "id"}},
	{name: awaitedQueue, warrenOnly: true, Rules: history.Rules{Awaited: true}},
	{name: pileRoutes[1], warrenOnly: true},
	{name: pileRoutes[2], warrenOnly: true},
	// This queue must be last, so that it is never picked as a random destination. Other publishes
	// to it would wake a starved consumer and hide the bug that it is meant to detect.
	{name: probeQueue},
}

// queueNames returns the names of the queues that match.
func queueNames(specs []queueSpec, match func(queueSpec) bool) (names []string) {
	for _, p := range specs {
		if match(p) {
			names = append(names, p.name)
		}
	}
	return names
}

// plainQueues returns the names of the three queues that get most of the traffic.
func (w *workload) plainQueues() []string {
	return queueNames(w.queues[:3], func(queueSpec) bool { return true })
}

// declare declares the exchanges, the queues and their bindings.
func (w *workload) declare(ctx context.Context) error {
	s, err := w.protocols[0].Open(ctx, "topology", nil)
	if err != nil {
		return fmt.Errorf("no node accepts clients: %w", err)
	}
	defer s.Close(ctx)
	done, err := s.DeclareExchange(ctx, fanoutExchange, "fanout", nil)
	if done && err == nil && !w.external {
		done, err = s.DeclareExchange(ctx, pileExchange, "fanout", nil)
	}
	for _, p := range w.queues {
		w.history.Queue(p.name, p.Rules)
		if done && err == nil {
			_, done, err = s.DeclareQueue(ctx, clients.Queue{Name: p.name, Arguments: p.arguments})
		}
		if done && err == nil && w.external { // an interrupted run may have left messages with the same IDs
			done, err = s.Purge(ctx, p.name)
		}
		if done && err == nil && slices.Contains(w.plainQueues(), p.name) {
			done, err = s.Bind(ctx, fanoutExchange, p.name, "")
		}
		if done && err == nil && !w.external && slices.Contains(pileRoutes, p.name) {
			done, err = s.Bind(ctx, pileExchange, p.name, "")
		}
	}
	if err == nil && !done {
		err = fmt.Errorf("the connection was lost: %w", ctx.Err())
	}
	return err
}

// compose creates a message for a random destination and records it in the history. Four in five
// messages go to the first three queues.
func (a *agent) compose(publisher string, number int) clients.Publish {
	n := a.rand.IntN(100)
	if n < pilePercent && a.pileRoom.Load() > 0 {
		return a.composeForPiles(publisher, number)
	}
	if n < 15 {
		id := a.history.Publishing(publisher, number, a.plainQueues()...)
		return clients.Publish{Exchange: fanoutExchange, ID: id, Body: a.body(id)}
	}
	queue := a.plainQueues()[n%3]
	if n >= 80 {
		queue = a.queues[3+a.rand.IntN(len(a.queues)-4)].name
	}
	id := a.history.Publishing(publisher, number, queue)
	p := clients.Publish{Key: queue, ID: id, Body: history.Small(id, a.rand.IntN(200))}
	switch {
	case n < 80:
		p.Body = a.body(id)
	case queue == dedupQueue:
		p.Headers = map[string]any{"id": id}
	case queue == priorityQueue:
		p.Priority = uint8(a.rand.IntN(maxPriority + 2))
		a.history.Ranked(id, min(p.Priority, maxPriority))
	case queue == ttlQueue && a.rand.IntN(2) == 0:
		p.Expiration = a.randomDuration(time.Millisecond, 2*messageTTL)
	case queue == delayedQueue:
		delay := a.randomDuration(time.Millisecond, 3*time.Second)
		p.Headers = map[string]any{"x-delay": strconv.FormatInt(delay.Milliseconds(), 10)}
		a.history.Delayed(id, time.Now().Add(delay*9/10-clockTolerance)) // the cluster's clock may run up to 10% fast
	}
	return p
}

// clockTolerance is how much later than the cluster a client may read the clock on a busy machine.
const clockTolerance = 20 * time.Millisecond
