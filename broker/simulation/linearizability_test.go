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
	"github.com/warrenmq/warren/client"
)

// operation is what a client asks of the queue.
type operation struct {
	kind byte   // 'p' publishes, 'g' gets and acknowledges, 'c' counts, 'e' empties, 'x' deletes, 'd' declares
	body string // of what is published
}

// answer is what it is told; an operation without an outcome may take effect later, or never.
type answer struct {
	body    string // of what was got, "" for none
	count   int    // of messages; of a publish, of queues that it reached
	missing bool   // there is no queue
	unknown bool
}

// none is the state without a queue.
const none = "-"

// fifo is a queue as it would be on one machine with one client at a time. Its state is the bodies, each with a comma.
var fifo = porcupine.NondeterministicModel{
	Init: func() []any { return []any{""} },
	Step: func(state, input, output any) []any {
		queue, in, out := state.(string), input.(operation), output.(answer)
		if queue == none {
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
		case in.kind == 'g' && out.unknown && out.body != "" && out.body != first: // it came, and its acknowledgement did not arrive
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
			return []any{queue, none}
		case in.kind == 'x' && holds:
			return []any{none}
		}
		return nil
	},
	DescribeOperation: func(in, out any) string { return fmt.Sprintf("%c%+v", in.(operation).kind, out) },
}

// withoutQueue is what an operation does when there is no queue.
func withoutQueue(in operation, out answer) []any {
	switch {
	case in.kind == 'd' && out.unknown:
		return []any{none, ""}
	case in.kind == 'd' && out.count == 0:
		return []any{""}
	case out.unknown, out.missing, out.count == 0 && (in.kind == 'p' || in.kind == 'x'):
		return []any{none}
	}
	return nil
}

// TestAQueueIsLinearizable lets several clients publish to a queue, and one get, count, purge, delete and declare it, while
// nodes are harmed.
// What they saw must be explained by one order of all operations, each somewhere between its call and its answer.
func TestAQueueIsLinearizable(t *testing.T) {
	for seed := *first; seed < *first+uint64(cmp.Or(*seeds, scaled(1, 4))); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			var operations []porcupine.Operation
			synctest.Test(t, func(t *testing.T) { operations = operate(t, seed) })
			switch porcupine.CheckOperationsTimeout(fifo.ToModel(), operations, 10*time.Second) {
			case porcupine.Illegal:
				t.Errorf("seed %d: no order explains what clients saw:\n%s", seed, describe(operations))
			case porcupine.Unknown:
				t.Logf("seed %d: %d operations are too many to tell", seed, len(operations))
			}
		})
	}
}

// TestACountWithoutAnswerSaysNothing has a client ask for a count when the run ends.
func TestACountWithoutAnswerSaysNothing(t *testing.T) {
	if !porcupine.CheckOperations(fifo.ToModel(), []porcupine.Operation{
		{Input: operation{kind: 'p', body: "a"}, Call: 0, Output: answer{count: 1}, Return: 1},
		{Input: operation{kind: 'c'}, Call: 2, Output: answer{unknown: true}, Return: math.MaxInt64}}) {
		t.Error("the model takes it for an empty queue")
	}
}

// TestALostMessageIsNotLinearizable tells the model of a queue that is empty after a confirm.
func TestALostMessageIsNotLinearizable(t *testing.T) {
	if porcupine.CheckOperations(fifo.ToModel(), []porcupine.Operation{
		{Input: operation{kind: 'p', body: "a"}, Call: 0, Output: answer{count: 1}, Return: 1},
		{Input: operation{kind: 'g'}, Call: 2, Output: answer{}, Return: 3}}) {
		t.Error("the model takes it")
	}
}

func describe(operations []porcupine.Operation) string {
	var b strings.Builder
	for _, o := range operations {
		fmt.Fprintf(&b, "%v to %v: client %d %c %+v %+v\n", time.Duration(o.Call), time.Duration(o.Return), o.ClientId, o.Input.(operation).kind, o.Input, o.Output)
	}
	return b.String()
}

// operate runs a cluster with a queue, a nemesis and clients, and returns what these did.
func operate(t *testing.T, seed uint64) (operations []porcupine.Operation) {
	c := NewCluster(seed, logger())
	h := history.New()
	for i := range Nodes {
		if err := c.Start(i); err != nil {
			t.Fatal(err)
		}
	}
	w := &Workload{cluster: c, history: h, plans: []plan{{name: "q"}}}
	forming, cancel := context.WithTimeout(t.Context(), formWithin)
	defer cancel()
	a := w.connect(forming, "c0", rand.New(rand.NewPCG(seed, 5)))
	if a == nil {
		t.Fatal("the cluster did not form")
	}
	if _, err := a.ch.DeclareQueue(forming, client.Queue{Name: "q", Durable: true}); err != nil {
		t.Fatal(err)
	}
	_ = a.conn.Close(forming)

	ctx, stop := context.WithTimeout(t.Context(), harm)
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
				} else { // what an earlier leader was asked has no effect any more once a later one has answered (rule 1)
					for i := range operations {
						if p := &operations[i]; p.ClientId == id && p.Return == math.MaxInt64 {
							p.Return = o.Return
						}
					}
				}
				operations = append(operations, o)
				if strings.ContainsRune("exd", rune(in.kind)) && !out.unknown && a.openedAt() != opened { // the client asked again, and may have been heard both times
					o.Output = answer{unknown: true}
					operations = append(operations, o)
					if in.kind == 'x' { // in between it declared again what it did not know to be deleted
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
	n.mend()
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

// operate does one thing and waits for its outcome.
func (a *agent) operate(ctx context.Context, in operation) (out answer) {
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
