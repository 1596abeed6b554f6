package fsm

import (
	"testing"

	"github.com/warrenmq/warren/fsm/internal/rules/route"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// deferralFixture has the queues "small", which is full at 4 bytes or 2 messages, and "other"
// on the exchange "x".
type deferralFixture struct{ *harness }

func newDeferralFixture(t *testing.T) deferralFixture {
	w := deferralFixture{newHarnessAt(t, LevelDeferral)}
	w.do(PutExchange{Vhost: 1, Name: "x", Type: route.Fanout, Durable: true, Arguments: encodeTable("x-deduplication-header", "id")},
		PutQueue{Vhost: 1, Name: "small", Durable: true, Arguments: encodeTable("x-max-length-bytes", int64(4),
			"x-max-length", int64(2), "x-overflow", "reject-publish-dlx", "x-dead-letter-exchange", "amq.fanout")})
	w.queue("other")
	for _, name := range []string{"small", "other"} {
		w.do(PutBinding{Vhost: 1, Source: "x", Kind: ToQueue, Destination: name})
	}
	return w
}

// send publishes bodies, each also as the header "id", of which limit may be deferred.
func (w deferralFixture) send(limit uint64, bodies ...string) Result {
	c := &PublishOrDefer{Messages: limit}
	for _, body := range bodies {
		properties, _ := amqp091.AppendProperties(nil, &amqp091.Properties{Headers: amqp091.Map{"id": body}})
		c.Operations = append(c.Operations, &Publish{Vhost: w.vhost(), Exchange: "x", Properties: properties, Body: []byte(body)})
	}
	return w.one(c)
}

func (w deferralFixture) vhost() uint64 { return stateOf(w.Machine).vhostNames["/"].number }

func (w deferralFixture) number(queue string) uint64 {
	return stateOf(w.Machine).vhostNames["/"].queues[queue].number
}

func (w deferralFixture) due() (releases []Command) {
	due, err := w.ReadDue(w.vhost(), w.now, 100, 1<<20)
	w.is("error", err, nil)
	w.is("scheduled", w.NextRelease(w.vhost()) != 0, len(due) > 0)
	for _, m := range due {
		releases = append(releases, &Release{Queue: m.Queue, Sequence: m.Sequence, Message: Publish{Vhost: w.vhost(),
			Exchange: m.Exchange, RoutingKey: m.RoutingKey, Properties: m.Properties, Body: m.Body}})
	}
	return releases
}

// refill empties "small", releases what is due, and returns what the queue then has.
func (w deferralFixture) refill() string {
	w.do(Purge{Queue: w.number("small")})
	if due := w.due(); len(due) > 0 {
		w.do(due...)
		w.do(due...) // a repeated release has no effect
	}
	return w.bodies(w.number("small"))
}

func TestDeferredCopiesArriveInOrderAsTheyFit(t *testing.T) {
	for name, interrupt := range map[string]func(deferralFixture) deferralFixture{
		"running":  func(w deferralFixture) deferralFixture { return w },
		"snapshot": func(w deferralFixture) deferralFixture { w.reload(); return w },
		"backup": func(w deferralFixture) deferralFixture {
			restored := deferralFixture{newHarnessAt(w.T, LevelDeferral)}
			restored.restoreFrom(w.harness, FinishRestore{})
			return restored
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newDeferralFixture(t)
			w.send(10, "a", "long", "b", "c", "long", "d")
			w.is("dead letters", len(w.observed.Dying), 0)
			w = interrupt(w)
			w.is("other queue", w.bodies(w.number("other")), "a long b c d")
			w.is("deferred", w.Deferred(w.vhost(), "x"), Deferred{Queues: 1, Longest: "small", Messages: 4})
			w.is("due while full", len(w.due()), 0)
			for _, want := range []string{"long", "b c", "d", ""} {
				w.is("small queue", w.refill(), want)
			}
			w.is("deferral queues", stateOf(w.Machine).countDelayQueues(), 0)
		})
	}
}

func TestMessageBeyondTheDeferralLimitReachesNoQueue(t *testing.T) {
	w := newDeferralFixture(t)
	r := w.send(1, "a", "b", "c", "d", "e")
	w.is("codes", [3]Code{r.Parts[2].Code, r.Parts[3].Code, r.Parts[4].Code}, [3]Code{OK, QueueFull, QueueFull})
	w.is("first message", w.send(1, "d").Code, QueueFull)
	w.is("small queue", w.refill(), "c")
	w.send(1, "d", "e")
	w.is("other queue", w.bodies(w.number("other")), "a b c d e")
}

func TestNothingIsDeferredForTheOnlyQueueOfAnExchange(t *testing.T) {
	w := newDeferralFixture(t)
	w.do(DeleteQueue{Vhost: 1, Name: "other"}, PutBinding{Vhost: 1, Source: "x", Kind: ToQueue, Destination: "small", Key: "k"})
	r := w.send(10, "a", "b", "c")
	w.is("codes", [2]Code{r.Parts[1].Code, r.Parts[2].Code}, [2]Code{OK, QueueFull})
}

func TestMissingUploadIsNotDeferred(t *testing.T) {
	w := newDeferralFixture(t)
	w.send(10, "a", "b")
	p := &Publish{Vhost: 1, Exchange: "x", Properties: []byte{0, 0}, Upload: 7}
	w.is("result", w.one(&PublishOrDefer{Transaction: Transaction{Operations: []Command{p}}, Messages: 10}), w.one(p))
}

func TestDeferredCopyAboveTheByteLimitEntersAnEmptyQueueAlone(t *testing.T) {
	w := newDeferralFixture(t)
	w.send(10, "a", "too long", "b")
	w.is("due beside another message", len(w.due()), 0)
	for _, want := range []string{"too long", "b"} {
		w.is("small queue", w.refill(), want)
	}
}

func TestDeferredCopiesCountTowardsTheVhostLimit(t *testing.T) {
	w := newDeferralFixture(t)
	w.limit("max-messages", 7)
	r := w.send(10, "a", "b", "c", "d")
	w.is("codes", [2]Code{r.Parts[2].Code, r.Parts[3].Code}, [2]Code{OK, QueueFull})
}

func TestReleaseIsNotRefusedAfterAPublisherTookItsCapacity(t *testing.T) {
	w := newDeferralFixture(t)
	w.send(10, "a", "b", "c", "d")
	w.do(Purge{Queue: w.number("small")})
	due := w.due()
	w.publish("small", "x")
	w.do(due...)
	w.is("small queue", w.bodies(w.number("small")), "x c d")
}

func TestDeferredCopiesBelongToTheirQueue(t *testing.T) {
	w := newDeferralFixture(t)
	w.send(10, "a", "b", "c")
	w.do(DeleteExchange{Vhost: 1, Name: "x"}, Purge{Queue: w.number("small")})
	w.reload()
	w.wantRefusal(w.one(DeleteQueue{Vhost: 1, Name: "small", IfEmpty: true}), "not empty")
	due := w.due()
	w.is("deleted messages", w.one(DeleteQueue{Vhost: 1, Name: "small"}).Messages, uint64(1))
	w.queue("small")
	w.do(due...)
	w.is("new queue", w.bodies(w.number("small")), "")
	w.is("delayed", w.VhostTotals(1).Delayed, uint64(0))
}
