package clientsession

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/native"
)

// How long a new leader waits for a client.
const (
	// DeliveryWait applies to the client's deliveries. With the write that ends it, a queue is
	// delayed by at most two seconds.
	DeliveryWait = 1900 * time.Millisecond
	// SessionWait applies to the client's exclusive queues, and to their deliveries unless that would
	// delay dead letters.
	SessionWait = native.SessionSilence
)

// AbsentEnv holds the dependencies of an Absent.
type AbsentEnv struct {
	System *proposer.Queue
	Logger *slog.Logger
	// Dispatcher returns a queue's dispatcher, which it may create, or nil if the queue is gone.
	Dispatcher func(queue uint64) *dispatch.Dispatcher
	// Joined is the argument of Dispatcher.Release.
	Joined func(a, b *dispatch.Consumer) int
	// End submits the commands that end a recorded session to System.
	End func(fsm.Session)
}

// Absent holds the sessions of earlier leaderships whose clients have not returned, and their
// queues. Safe for concurrent use.
type Absent struct {
	env AbsentEnv

	mu      sync.Mutex
	records map[Digest]fsm.RecordClient
	held    map[uint64]*heldQueue
	late    bool // DeliveryWait is over, and the records have only private sources
}

type heldQueue struct {
	dispatcher *dispatch.Dispatcher
	absent     int
	exclusive  bool
}

// NewAbsent holds the queues of the records' sources, which must not have been used in this
// leadership. records is sorted by session.
func NewAbsent(env AbsentEnv, records []fsm.RecordClient) *Absent {
	a := &Absent{env: env, records: map[Digest]fsm.RecordClient{}, held: map[uint64]*heldQueue{}}
	for _, r := range records {
		var digest Digest
		copy(digest[:], r.Verifier)
		if former, ok := a.records[digest]; ok { // the client has since begun the later session
			env.End(former.Session)
		}
		a.records[digest] = r
	}
	for _, r := range a.records {
		for _, s := range r.Put {
			q := a.held[s.Queue]
			if q == nil {
				q = &heldQueue{dispatcher: env.Dispatcher(s.Queue)}
				a.held[s.Queue] = q
			}
			q.absent, q.exclusive = q.absent+1, q.exclusive || s.Exclusive
		}
	}
	for _, q := range a.held {
		if q.dispatcher != nil {
			q.dispatcher.Hold(q.exclusive)
		}
	}
	return a
}

// Claim returns a client's record, at most once. Its queues stay held until the caller passes its
// sources to Returned. A late client's record lacks the shared sources, whose removal may still be in
// System.
func (a *Absent) Claim(client Digest) (r fsm.RecordClient, late, found bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r, found = a.records[client]
	delete(a.records, client)
	return r, a.late, found
}

// Returned releases the queues that wait for no other client. It does not block.
func (a *Absent) Returned(sources []fsm.Source) {
	var complete []*dispatch.Dispatcher
	a.mu.Lock()
	for _, s := range sources {
		q := a.held[s.Queue]
		q.absent--
		if q.absent == 0 {
			delete(a.held, s.Queue)
			complete = append(complete, q.dispatcher)
		}
	}
	a.mu.Unlock()
	for _, d := range complete {
		if d != nil {
			d.Release(a.env.Joined)
		}
	}
}

// Run stops waiting for the absent clients' deliveries, and later for their sessions. It returns
// then, or when ctx ends.
func (a *Absent) Run(ctx context.Context) {
	began := time.Now()
	sleepUntil := func(elapsed time.Duration) bool {
		select {
		case <-time.After(elapsed - time.Since(began)):
			return true
		case <-ctx.Done():
			return false
		}
	}
	if !sleepUntil(DeliveryWait) {
		return
	}
	sources, clients := a.markLate()
	if clients > 0 {
		a.env.Logger.Warn("delivering without native clients that have not returned", "clients", clients)
		// The next leader must not adopt a delivery that this one gives to another consumer (rule
		// 28).
		if a.env.System.Wait(ctx) != nil {
			return
		}
		a.Returned(sources)
	}
	if !sleepUntil(SessionWait) {
		return
	}
	sources = a.endAll()
	if a.env.System.Wait(ctx) == nil {
		a.Returned(sources)
	}
}

// markLate submits the removal of the absent clients' shared sources. It returns those, and how many
// clients had any.
func (a *Absent) markLate() (sources []fsm.Source, clients int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.late = true
	for digest, r := range a.records {
		late, all := fsm.RecordClient{Session: r.Session}, r.Put
		r.Put = nil
		for _, s := range all {
			if d := a.held[s.Queue].dispatcher; d != nil && isPrivate(d.Queue()) {
				r.Put = append(r.Put, s)
			} else {
				late.Delete, sources = append(late.Delete, s.Queue), append(sources, s)
			}
		}
		if len(late.Delete) > 0 {
			a.env.System.Post(late)
			a.records[digest], clients = r, clients+1
		}
	}
	return sources, clients
}

// isPrivate reports whether holding a queue delays nobody but its absent owner.
func isPrivate(q *fsm.QueueInfo) bool {
	_, byArgument := amqp091.Table(q.Arguments).Lookup("x-dead-letter-exchange")
	_, byPolicy := amqp091.Table(q.Definition).Lookup("dead-letter-exchange")
	return q.Exclusive && !byArgument && !byPolicy
}

// endAll submits the end of the absent clients' sessions, and returns their remaining sources.
func (a *Absent) endAll() (sources []fsm.Source) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, r := range a.records {
		a.env.End(r.Session)
		sources = append(sources, r.Put...)
	}
	a.records = nil
	return sources
}
