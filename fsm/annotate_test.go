package fsm

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

func (w *harness) annotate(queue, sequence uint64, fields ...any) Result {
	w.Helper()
	return w.one(Annotate{Queue: queue, Sequence: sequence, Fields: encodeTable(fields...)})
}

// firstHeaders describes the headers of a queue's first message, which may be dying.
func (w *harness) firstHeaders(queue uint64) string {
	w.Helper()
	kept, _, err := w.ReadKept(queue, 1, 1, 1, 1)
	if err != nil || len(kept) != 1 {
		w.Fatalf("got %d messages and error %v", len(kept), err)
	}
	var list []string
	for _, f := range table.Headers(kept[0].Properties, nil) {
		list = append(list, f.Name+"="+f.Text())
	}
	return strings.Join(list, " ")
}

func TestAnnotationsBelongToOneQueueAndSurviveRestores(t *testing.T) {
	w := newTarget(t)
	w.do(PutQueue{Vhost: 1, Name: "a", Durable: true, Arguments: drawnKept}, streamNamed("s"))
	a, b, s := w.queueNumber("a"), w.queue("b"), w.queueNumber("s")
	for _, name := range []string{"a", "b", "s"} {
		w.do(PutBinding{Vhost: 1, Source: "amq.direct", Destination: name})
	}
	w.do(Publish{Vhost: 1, Exchange: "amq.direct", Properties: properties(encodeTable("x-a", "0", "h", "0"), 2)})
	before := stateOf(w.Machine).hash()
	w.annotate(s, 1, "x-a", "1")
	w.annotate(a, 1, "x-b", "1", "x-a", "1")
	w.annotate(a, 1, "x-b", "2")
	w.is("the hash changed", stateOf(w.Machine).hash() != before, true)
	w.reload()
	const want = "h=0 x-a=1 x-b=2"
	w.is("annotated", w.firstHeaders(a), want)
	w.is("other queue", w.firstHeaders(b), "x-a=0 h=0")
	w.is("stream", w.firstHeaders(s), "x-a=0 h=0")

	w.do(Settle{Queue: a, Kind: Reject, Runs: []Run{{From: 1, To: 1}}}, DeleteQueue{Vhost: 1, Name: "a"})
	target := newTarget(t)
	target.restoreFrom(w, FinishRestore{})
	a = target.DyingQueues()[0]
	w.is("restored dead letter of a deleted queue", target.firstHeaders(a), want)
	target.do(DeleteVhost{Name: "/"})
	w.is("bytes", stateOf(target.Machine).annotations.Bytes(), uint64(0))
}

func TestRestoreRefusesAnnotationsWithoutAMessage(t *testing.T) {
	w, target := newTarget(t), newTarget(t)
	q := w.queue("q")
	commands := restoreCommands(w, exportOf(w, w.Machine)) // the reader would refuse a later export
	w.is("put", stateOf(w.Machine).putAnnotations(stateOf(w.Machine).queues[q], 1, encodeTable("x-a", "1"), 0), nil)
	commands[1] = RestoreImage{Bytes: withState(w, commands[1].(RestoreImage).Bytes, stateOf(w.Machine).view().encode())}
	results := target.do(commands...)
	w.wantRefusal(results[len(results)-1], "no annotated message")
}

func TestAnnotationsEndWithTheirMessages(t *testing.T) {
	const count, q = 1100, 10
	all := []Run{{From: 1, To: count}}
	for name, c := range map[string]Command{
		"acknowledge":     Settle{Queue: q, Kind: Acknowledge, Runs: all},
		"reject":          Settle{Queue: q, Kind: Reject, Runs: all},
		"expire":          Expire{Queue: q, Runs: all},
		"purge":           Purge{Queue: q, Held: []Run{{From: 2, To: 2}}},
		"delete messages": DeleteMessages{Queue: q, Runs: all},
		"delete queue":    DeleteQueue{Vhost: 1, Name: "q"},
		"drop transient":  DropTransient{Limit: count},
	} {
		w := newTarget(t)
		commands := []Command{PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-message-ttl", int32(5))}}
		for range count {
			commands = append(commands, Publish{Vhost: 1, RoutingKey: "q"})
		}
		w.do(commands...)
		for _, sequence := range []uint64{1, 256, 257, count} {
			w.annotate(q, sequence, "x-a", "1")
		}
		w.reload()
		w.is("before "+name, len(stateOf(w.Machine).annotations.View().Images()), 4)
		w.now += 10
		w.do(c)
		w.is("after "+name, stateOf(w.Machine).annotations.Bytes(), uint64(0))
	}
}

func TestAnnotationsSkipHeadersThatTheBrokerInterprets(t *testing.T) {
	w := newTarget(t)
	q := w.queue("q")
	w.publish("q", "body")
	w.do(PutQueue{Vhost: 1, Name: "next", Arguments: encodeTable("x-group-key", "x-g", "x-deduplication-header", "x-d")},
		PutExchange{Vhost: 1, Name: "hash", Type: route.ConsistentHash, Arguments: encodeTable("hash-header", "x-h")})
	w.reload()
	annotate := func() {
		for _, name := range []string{"x-g", "x-d", "x-h", "CC", "x-death", "x-first-death-queue", "x-delay", "x-deduplication-header",
			"x-warren-amqp10"} {
			w.is(name, w.annotate(q, 1, name, "1").Code, OK)
		}
	}
	annotate()
	w.is("while in use", w.firstHeaders(q), "")
	w.do(DeleteQueue{Vhost: 1, Name: "next"}, DeleteExchange{Vhost: 1, Name: "hash"})
	annotate()
	w.is("afterwards", w.firstHeaders(q), "x-d=1 x-g=1 x-h=1")
}

func TestAnnotationsLeavePropertiesWithinAFrame(t *testing.T) {
	w := newTarget(t)
	q := w.queue("q")
	w.do(Publish{Vhost: 1, RoutingKey: "q", Body: make([]byte, 200_000),
		Properties: properties(encodeTable("h", strings.Repeat("h", 126_000)), 2)})
	w.is("small", w.annotate(q, 1, "x-a", "1").Code, OK)
	w.is("large", w.annotate(q, 1, "x-a", strings.Repeat("a", 1000)), Result{Code: ContentTooLarge,
		Message: "CONTENT_TOO_LARGE - properties and annotations together exceed the limit of 126956 bytes"})
}
