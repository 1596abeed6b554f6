package fsm

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

func repeatCommand(n int, command func(name string) Command) (list []Command) {
	for i := range n {
		list = append(list, command(strconv.Itoa(i)))
	}
	return list
}

func TestPolicyChangeResolvesEqualQueuesOnce(t *testing.T) {
	m := New(Options{})
	mustApply(t, m, 1, repeatCommand(2000, func(name string) Command {
		return PutQueue{Vhost: 1, Name: name, Durable: true, Arguments: encodeTable("x-queue-type", "quorum")}
	})...)
	index := uint64(1)
	allocations := testing.AllocsPerRun(2, func() {
		index++
		mustApply(t, m, index, PutPolicy{Vhost: 1, Name: "p", ApplyTo: "all",
			Definition: encodeTable("dead-letter-exchange", "dlx", "message-ttl", int64(index))})
	})
	if allocations > 200 {
		t.Errorf("a policy for 2,000 queues took %v allocations", allocations)
	}
}

func TestDeclarationKeepsOtherQueuesExpiryTimesValid(t *testing.T) {
	w := newHarness(t)
	before := w.LifetimesVersion()
	w.do(PutQueue{Vhost: 1, Name: "q", Arguments: encodeTable("x-message-ttl", int32(5))})
	w.is("version", w.LifetimesVersion(), before)
}

func TestMayLimitCoversExistingAndNewPolicies(t *testing.T) {
	w := newHarness(t)
	policy := func(name, key string) PutPolicy {
		return PutPolicy{Vhost: 1, Name: name, Pattern: name, ApplyTo: "queues", Definition: encodeTable(key, int32(0))}
	}
	operator := policy("operator", "max-length-bytes")
	operator.Operator = true
	w.do(policy("user", "max-length"), policy("ttl", "message-ttl"), operator)
	limited := func(c Command) []string {
		mayLimit := w.MayLimit(1, c)
		return slices.DeleteFunc([]string{"user", "operator", "ttl", "new", "none"}, func(q string) bool { return !mayLimit(q) })
	}
	w.is("put", limited(policy("new", "max-length")), []string{"user", "operator", "new"})
	w.is("delete", limited(DeletePolicy{Vhost: 1, Name: "ttl"}), []string{"user", "operator"})
}

func TestReadDueMergesManyExchanges(t *testing.T) {
	const exchanges, messages = 200, 1000
	w, r := newHarnessAt(t, feature.ExchangeDelays), rand.New(rand.NewPCG(1, 2))
	w.do(repeatCommand(exchanges, func(name string) Command { return PutExchange{Vhost: 1, Name: name, Type: route.Fanout} })...)
	w.do(repeatCommand(messages, func(string) Command {
		return &Publish{Vhost: 1, Exchange: strconv.Itoa(r.IntN(exchanges)), Body: []byte("m"),
			Properties: properties(encodeTable("x-delay", int32(1+r.IntN(300))), 2)}
	})...)
	w.reload()
	w.now += 300
	if n := testing.AllocsPerRun(1, func() { _, _ = w.ReadDue(1, w.now, 1, 1) }); n > exchanges/5 {
		t.Errorf("reading one message took %v allocations", n)
	}
	var released []DueMessage
	for w.NextRelease(1) != 0 {
		due, err := w.ReadDue(1, w.now, 1+r.IntN(50), 1+r.IntN(50))
		if err != nil || len(due) == 0 || due[0].Expires != w.NextRelease(1) {
			t.Fatalf("got %v, %v; want messages from %d on", due, err, w.NextRelease(1))
		}
		var commands []Command
		for _, m := range due {
			commands = append(commands, &Release{Queue: m.Queue, Sequence: m.Sequence, Message: Publish{Exchange: m.Exchange}})
		}
		w.do(commands...)
		released = append(released, due...)
	}
	w.is("released", len(released), messages)
	w.is("in order", slices.IsSortedFunc(released, func(a, b DueMessage) int { return cmp.Compare(a.Expires, b.Expires) }), true)
}

// A backlog that expires in several steps is dead-lettered in the order of its publishes.
func TestExpiryStepsFollowTheQueue(t *testing.T) {
	const messages, step = 20_000, 700
	w := newHarness(t)
	q := w.queue("q")
	w.do(slices.Repeat([]Command{&Publish{Vhost: 1, RoutingKey: "q", Properties: []byte{expirationFlag >> 8, 0, 1, '1'}}}, messages)...)
	w.now++
	for next := uint64(1); next <= messages; next += step {
		due, last := w.ExpiredIn(q, w.now, step), min(next+step-1, messages)
		w.is("step", fmt.Sprint(len(due), due[0], due[len(due)-1]), fmt.Sprint(last-next+1, next, last))
		w.do(&Expire{Queue: q, Runs: []Run{{From: next, To: last}}})
	}
	w.is("deadline", w.Deadlines(q).Expiry, int64(0))
}

// checkBackgroundIndexes compares the indexes that the leader's background tasks read with the queues.
func checkBackgroundIndexes(s *state) error {
	abandoned, delaying := 0, 0
	for _, q := range s.queues {
		if q.autoDelete && q.hadConsumer && !q.inUse {
			abandoned++
			if s.abandoned[q.number] != q {
				return fmt.Errorf("queue %s is not listed as abandoned", q.name)
			}
		}
		if at := q.messages.NextDue(); at != 0 && !q.waitsForTarget() {
			delaying++
			if q.inDelayOrder == 0 || q.vhost.delayOrder.heads[q.inDelayOrder-1] != (delayHead{at, q}) {
				return fmt.Errorf("delay queue %d is not listed as due at %d", q.number, at)
			}
		}
	}
	for _, v := range s.vhosts {
		delaying -= len(v.delayOrder.heads)
	}
	if abandoned != len(s.abandoned) || delaying != 0 {
		return fmt.Errorf("%d abandoned and %d delay queues too many are listed", len(s.abandoned)-abandoned, -delaying)
	}
	return nil
}
