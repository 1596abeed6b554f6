package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/broker/internal/test/testenv"
	"github.com/warrenmq/warren/client"
)

// operation is a client's request to the queue.
type operation struct {
	kind byte   // 'p' publish, 'g' get and ack, 'c' count, 'e' purge, 'x' delete, 'd' declare
	body string // message body, for a publish
}

// outcome is the result of an operation. If it is unknown, the operation may take effect later or
// never.
type outcome struct {
	body    string // message body, for a get; "" if the queue was empty
	count   int    // messages in the queue or, for a publish, queues routed to
	missing bool   // the queue does not exist
	unknown bool
}

// noQueue is the model's state while the queue does not exist.
const noQueue = "-"

// fifo is the sequential model of a queue. Its state is the message bodies, each followed by a
// comma.
var fifo = porcupine.NondeterministicModel{
	Init: func() []any { return []any{""} },
	Step: func(state, input, output any) []any {
		queue, in, out := state.(string), input.(operation), output.(outcome)
		if queue == noQueue {
			return withoutQueue(in, out)
		}
		first, rest, _ := strings.Cut(queue, ",")
		holds := strings.Count(queue, ",") == out.count
		switch {
		case out.missing:
		case in.kind == 'p' && out.unknown:
			return []any{queue, queue + in.body + ","}
		case in.kind == 'p' && out.count == 1:
			return []any{queue + in.body + ","}
		case in.kind == 'g' && out.unknown && out.body != "" && out.body != first:
			// The reported message is not at the head, so its acknowledgement cannot have been
			// applied.
			return []any{queue}
		case in.kind == 'g' && out.unknown:
			return []any{queue, rest}
		case in.kind == 'g' && first == out.body:
			return []any{rest}
		case (in.kind == 'c' || in.kind == 'd') && (holds || out.unknown):
			return []any{queue}
		case in.kind == 'e' && out.unknown:
			return []any{queue, ""}
		case in.kind == 'e' && holds:
			return []any{""}
		case in.kind == 'x' && out.unknown:
			return []any{queue, noQueue}
		case in.kind == 'x' && holds:
			return []any{noQueue}
		}
		return nil
	},
	DescribeOperation: func(in, out any) string { return fmt.Sprintf("%c%+v", in.(operation).kind, out) },
}

// withoutQueue is the model's step function while the queue does not exist.
func withoutQueue(in operation, out outcome) []any {
	switch {
	case in.kind == 'd' && out.unknown:
		return []any{noQueue, ""}
	case in.kind == 'd' && out.count == 0:
		return []any{""}
	case out.unknown, out.missing, out.count == 0 && (in.kind == 'p' || in.kind == 'x'):
		return []any{noQueue}
	}
	return nil
}

// During random faults, several clients publish to a queue. Another client gets and counts its
// messages, and purges, deletes and declares it. Their results must fit a single order in which
// each operation takes effect between its call and its return.
func TestAQueueIsLinearizable(t *testing.T) {
	for seed := *first; seed < *first+uint64(cmp.Or(*seeds, testenv.Scaled(1, 4))); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			var operations []porcupine.Operation
			synctest.Test(t, func(t *testing.T) { operations = recordOperations(t, seed) })
			switch porcupine.CheckOperationsTimeout(fifo.ToModel(), operations, 10*time.Second) {
			case porcupine.Illegal:
				t.Errorf("seed %d: the history is not linearizable:\n%s", seed, describe(operations))
			case porcupine.Unknown:
				t.Logf("seed %d: the check of %d operations timed out", seed, len(operations))
			}
		})
	}
}

// The queue model must accept a request for the message count that is still unanswered when the run
// ends.
func TestModelAcceptsUnansweredCount(t *testing.T) {
	if !porcupine.CheckOperations(fifo.ToModel(), []porcupine.Operation{
		{Input: operation{kind: 'p', body: "a"}, Call: 0, Output: outcome{count: 1}, Return: 1},
		{Input: operation{kind: 'c'}, Call: 2, Output: outcome{unknown: true}, Return: math.MaxInt64}}) {
		t.Error("the model treats an unanswered count as an empty queue")
	}
}

// The model must reject a history in which the queue is empty after a confirmed publish.
func TestALostMessageIsNotLinearizable(t *testing.T) {
	if porcupine.CheckOperations(fifo.ToModel(), []porcupine.Operation{
		{Input: operation{kind: 'p', body: "a"}, Call: 0, Output: outcome{count: 1}, Return: 1},
		{Input: operation{kind: 'g'}, Call: 2, Output: outcome{}, Return: 3}}) {
		t.Error("the model accepts a lost message")
	}
}

func describe(operations []porcupine.Operation) string {
	var b strings.Builder
	for _, o := range operations {
		fmt.Fprintf(&b, "%v to %v: client %d %c %+v %+v\n", time.Duration(o.Call), time.Duration(o.Return), o.ClientId, o.Input.(operation).kind, o.Input, o.Output)
	}
	return b.String()
}

// recordOperations runs clients against one queue during random faults, and returns their
// operations.
func recordOperations(t *testing.T, seed uint64) (operations []porcupine.Operation) {
	c := NewCluster(seed, logger())
	h := history.New()
	for i := range Nodes {
		noError(t, c.Start(i))
	}
	w := &Workload{cluster: c, history: h, plans: []plan{{name: "q"}}}
	forming, cancel := context.WithTimeout(t.Context(), formTimeout)
	defer cancel()
	a := w.connect(forming, "c0", rand.New(rand.NewPCG(seed, 5)))
	if a == nil {
		t.Fatal("the cluster did not form")
	}
	if _, err := a.ch.DeclareQueue(forming, client.Queue{Name: "q", Durable: true}); err != nil {
		t.Fatal(err)
	}
	_ = a.conn.Close(forming)

	ctx, stop := context.WithTimeout(t.Context(), faultDuration)
	defer stop()
	start := time.Now()
	var mu sync.Mutex // guards operations
	var clients sync.WaitGroup
	n := &Nemesis{cluster: c, history: h, rand: rand.New(rand.NewPCG(seed, 3)), Did: map[string]int{}}
	for id := range 4 {
		name := fmt.Sprintf("l%d", id)
		n.clients = append(n.clients, name)
		r := rand.New(rand.NewPCG(seed, uint64(20+id)))
		clients.Go(func() {
			a, deleted := w.connect(ctx, name, r), false
			for number := 0; a != nil && ctx.Err() == nil; number++ {
				in := operation{kind: 'p', body: fmt.Sprintf("%d.%d", id, number)}
				if id == 0 {
					kinds := "gggggggggggggcex"
					if deleted {
						kinds = "gcexddd"
					}
					in = operation{kind: kinds[r.IntN(len(kinds))]}
					deleted = in.kind == 'x' || deleted && in.kind != 'd'
				}
				o := porcupine.Operation{ClientId: id, Input: in, Call: int64(time.Since(start))}
				opened := a.openedAt()
				out := a.operate(ctx, in)
				o.Output, o.Return = out, int64(time.Since(start))
				mu.Lock()
				if out.unknown {
					o.Return = math.MaxInt64
				} else {
					// Once a later leader has responded, a request to an earlier one can no longer
					// take effect (rule 1).
					for i := range operations {
						if p := &operations[i]; p.ClientId == id && p.Return == math.MaxInt64 {
							p.Return = o.Return
						}
					}
				}
				operations = append(operations, o)
				// The client resent the request, so it may have taken effect twice.
				if strings.ContainsRune("exd", rune(in.kind)) && !out.unknown && a.openedAt() != opened {
					o.Output = outcome{unknown: true}
					operations = append(operations, o)
					// Between the two attempts to delete the queue, the reconnection redeclared it.
					if in.kind == 'x' {
						o.Input = operation{kind: 'd'}
						operations = append(operations, o)
					}
				}
				mu.Unlock()
				pause(ctx, time.Duration(r.IntN(200))*time.Millisecond)
			}
			if a != nil {
				_ = a.conn.Close(t.Context())
			}
		})
	}
	n.Run(ctx)
	n.healAll()
	clients.Wait()
	for i := range Nodes {
		if err := c.Stop(i); err != nil {
			t.Error(err)
		}
	}
	c.Wait()
	if violations, _ := h.Finish(nil); len(violations) > 0 {
		t.Error(violations)
	}
	return operations
}

// operate performs one operation and waits for its outcome.
func (a *agent) operate(ctx context.Context, in operation) (out outcome) {
	var err error
	switch in.kind {
	case 'p':
		var c client.Confirmation
		c, err = a.ch.Publish(ctx, "", "q", client.Message{Body: []byte(in.body)})
		out.count = int(c.Routed)
	case 'g':
		var d *client.Delivery
		if d, err = a.ch.Get(ctx, "q", false); d != nil {
			out.body = string(d.Body)
			err = d.Ack(ctx)
		}
	case 'c':
		var s client.QueueState
		s, err = a.ch.DeclareQueue(ctx, client.Queue{Name: "q", Passive: true})
		out.count = int(s.Messages)
	case 'e':
		var count uint64
		count, err = a.ch.Purge(ctx, "q")
		out.count = int(count)
	case 'x':
		var count uint64
		count, err = a.ch.DeleteQueue(ctx, "q", false, false)
		out.count = int(count)
	case 'd':
		var s client.QueueState
		s, err = a.ch.DeclareQueue(ctx, client.Queue{Name: "q", Durable: true})
		out.count = int(s.Messages)
	}
	out.missing = errors.Is(err, client.ErrNotFound)
	out.unknown = err != nil && !out.missing
	return out
}
