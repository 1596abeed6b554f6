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

// Every run has three plain queues, and an exchange that reaches all of them.
var queues = []string{"q1", "q2", "q3"}

const fan = "fan"

// plan is a queue that is there from beginning to end, and what the checks expect of it.
type plan struct {
	name      string
	arguments map[string]any
	history.Rules
	consumed bool // from the beginning; others are consumed in the calm at the end
	got      bool // messages are taken one by one too
	limit    int  // of ready messages; 0 is none
}

// Names that the code needs.
const (
	dead   = "dead"   // gets what dies elsewhere
	late   = "late"   // gets delayed messages
	once   = "once"   // takes each value of the header id once
	full   = "full"   // refuses what it has no room for; it is purged, since what returns to a queue may go beyond its limit
	ranked = "ranked" // has priorities
)

// maxReady is how many messages a queue with a limit may have: few, so that it is often reached. topLevel is the highest
// priority.
const (
	maxReady = 4
	topLevel = 4
)

// dying are the arguments of a queue whose dead letters are kept.
func dying(more map[string]any) map[string]any {
	more["x-dead-letter-exchange"], more["x-dead-letter-routing-key"] = "", dead
	return more
}

// features are queues of which each run has some.
var features = []plan{
	{name: "short", got: true, Rules: history.Rules{Dead: dead}, arguments: dying(map[string]any{"x-message-ttl": 300})},
	{name: "rolling", got: true, limit: maxReady, Rules: history.Rules{Dead: dead}, arguments: dying(map[string]any{"x-max-length": maxReady})},
	{name: "retried", consumed: true, Rules: history.Rules{Dead: dead}, arguments: dying(map[string]any{"x-delayed-retry-min": 50, "x-delayed-retry-max": 500, "x-delivery-limit": 4})},
	{name: full, limit: maxReady, Rules: history.Rules{Refuses: true, Lossy: true}, arguments: map[string]any{"x-max-length": maxReady, "x-overflow": "reject-publish"}},
	{name: "capped", consumed: true, got: true, Rules: history.Rules{Dead: dead}, arguments: dying(map[string]any{"x-max-length": maxReady})},
	{name: late, consumed: true, Rules: history.Rules{Unordered: true}},
	{name: once, Rules: history.Rules{Once: true, Unordered: true}, arguments: map[string]any{"x-deduplication-header": "id"}},
	{name: ranked, consumed: true, got: true, arguments: map[string]any{"x-max-priority": topLevel}},
}

// draw chooses the queues of a run.
func draw(r *rand.Rand) (plans []plan) {
	for _, q := range queues {
		plans = append(plans, plan{name: q, consumed: true, got: true})
	}
	plans = append(plans, plan{name: dead, consumed: true, Rules: history.Rules{Unordered: true}}, plan{name: visited}, plan{name: steady, consumed: true})
	for _, i := range r.Perm(len(features))[:3] {
		plans = append(plans, features[i])
	}
	return plans
}

// those returns the names of some queues.
func (w *Workload) those(mean func(plan) bool) (names []string) {
	for _, p := range w.plans {
		if mean(p) {
			names = append(names, p.name)
		}
	}
	return names
}

// Declare makes the topology.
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
	if err := a.ch.DeclareExchange(ctx, client.Exchange{Name: fan, Kind: "fanout", Durable: true}); err != nil {
		return err
	}
	for _, q := range queues {
		if err := a.ch.Bind(ctx, fan, q, "", nil); err != nil {
			return err
		}
	}
	return nil
}

// publish is a message and where it goes.
type publish struct {
	exchange, key string
	client.Message
}

// compose makes a message for somewhere and notes it.
func (w *Workload) compose(r *rand.Rand, publisher string, number int) publish {
	if r.IntN(4) == 0 {
		id := w.history.Publishing(publisher, number, queues...)
		return publish{fan, "", client.Message{MessageID: id, Body: history.Body(r, id)}}
	}
	key := queues[r.IntN(len(queues))]
	if r.IntN(4) == 0 {
		key = w.plans[r.IntN(len(w.plans))].name
	}
	id := w.history.Publishing(publisher, number, key)
	m := client.Message{MessageID: id, Body: history.Body(r, id)}
	switch key {
	case once:
		m.Headers = map[string]any{"id": id}
	case late:
		delay := time.Duration(1+r.IntN(3000)) * time.Millisecond
		m.Headers = map[string]any{"x-delay": strconv.FormatInt(delay.Milliseconds(), 10)}
		w.history.Delayed(id, time.Now().Add(delay*9/10)) // the cluster's clock may gain a tenth on ours
	case ranked:
		m.Priority = uint8(r.IntN(topLevel + 2))
		w.history.Ranked(id, min(m.Priority, topLevel))
	}
	return publish{"", key, m}
}

// lookAtLimits checks queues with a limit, and now and then makes room.
func (w *Workload) lookAtLimits(ctx context.Context, a *agent) {
	for _, p := range w.plans {
		if p.limit == 0 {
			continue
		}
		s, err := a.ch.DeclareQueue(ctx, client.Queue{Name: p.name, Durable: true, Arguments: p.arguments})
		if err == nil && int(s.Messages) > p.limit {
			w.history.Violation("queue %s has %d ready messages, its limit is %d", p.name, s.Messages, p.limit)
		}
		if p.name == full && a.rand.IntN(10) == 0 {
			_, _ = a.ch.Purge(ctx, full)
		}
	}
}
