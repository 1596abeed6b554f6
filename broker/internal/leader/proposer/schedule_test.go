package proposer

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
)

const (
	busyVhost = 1
	wide      = 1000 // queues bound to amq.fanout in busyVhost
)

// tenants is a proposer with two vhosts, whose entries the test cuts and applies one at a time.
type tenants struct {
	*Proposer
	t          *testing.T
	index      uint64
	quietVhost uint64
}

func newTenants(t *testing.T, o Options) *tenants {
	f := &tenants{Proposer: newTestProposer(o), t: t}
	t.Cleanup(f.Close)
	setup := []fsm.Command{fsm.PutVhost{Name: "quiet"}}
	for level := range fsm.MaxFeatureLevel() {
		setup = append(setup, fsm.RaiseFeatureLevel{Level: level + 1})
	}
	f.apply(setup...)
	v, _ := f.options.Machine.Vhost("quiet")
	f.quietVhost = v.Number
	f.bind(busyVhost, wide)
	f.bind(f.quietVhost, 2)
	return f
}

func (f *tenants) bind(vhost uint64, queues int) {
	for i := range queues {
		f.apply(fsm.PutQueue{Vhost: vhost, Name: fmt.Sprint(i)},
			fsm.PutBinding{Vhost: vhost, Source: "amq.fanout", Destination: fmt.Sprint(i)})
	}
}

func (f *tenants) apply(commands ...fsm.Command) []fsm.Result {
	var b fsm.Batch
	f.index++
	b.Begin(1, f.index, 1, 0)
	for _, c := range commands {
		b.Append(c)
	}
	results, err := f.options.Machine.Apply(f.index, 1, b.Finish())
	check(f.t, err)
	return results
}

// submit submits commands on a new connection.
func (f *tenants) submit(vhost uint64, subs ...Submission) *Queue {
	q := f.NewQueue()
	q.SetOwner(Owner{Vhost: vhost})
	check(f.t, q.Submit(f.t.Context(), false, subs...))
	return q
}

func publishes(vhost uint64, exchange string, n, bytes int) []Submission {
	p := fsm.Publish{Vhost: vhost, Exchange: exchange, Body: make([]byte, bytes)}
	return slices.Repeat([]Submission{{Publish: p, Size: fsm.Size(&p)}}, n)
}

// next applies an entry. It returns the commands by vhost, and the copies that they made.
func (f *tenants) next() (commands map[uint64]int, copies uint64) {
	pr, before := &proposal{}, f.options.Machine.Totals().Routed
	f.mu.Lock()
	cut := f.cut(nil, pr)
	f.mu.Unlock()
	commands = map[uint64]int{}
	for i, s := range cut {
		if s.isPublish() {
			s.Command = &s.Publish
		}
		if r := f.apply(s.Command); s.Done != nil {
			s.Done.Complete(0, r[0])
		}
		commands[pr.waiters[i].queue.owner.Vhost]++
	}
	f.release(pr, nil)
	return commands, f.options.Machine.Totals().Routed - before
}

func TestManyConnectionsGiveAVhostNoLargerShare(t *testing.T) {
	for _, bytes := range []int{0, 1000, defaultEntryBytes} {
		f := newTenants(t, Options{})
		flood := publishes(busyVhost, "", 50, bytes)
		for range 200 {
			f.submit(busyVhost, flood...)
		}
		f.submit(f.quietVhost, publishes(f.quietVhost, "", 300, 1000)...)
		first, _ := f.next()
		second, _ := f.next()
		if got := first[f.quietVhost] + second[f.quietVhost]; got == 0 || bytes <= 1000 && got != 300 {
			t.Errorf("beside messages of %d bytes, two entries have %d of the other vhost's 300", bytes, got)
		}
	}
}

// An entry may be smaller than a turn: a short one at its lowest limit, or any with a small EntryBytes.
func TestQueueThatFillsAnEntryGivesUpItsPlace(t *testing.T) {
	for name, entryBytes := range map[string]int{"short entries": defaultEntryBytes, "small entries": 4000} {
		synctest.Test(t, func(t *testing.T) {
			f := newTenants(t, Options{EntryBytes: entryBytes})
			f.submit(busyVhost, publishes(busyVhost, "", 500, 1000)...)
			f.submit(f.quietVhost, publishes(f.quietVhost, "", 500, 1000)...)
			if entryBytes == defaultEntryBytes {
				f.noteWait(f.NewQueue(), time.Now())
			}
			taken := map[uint64]int{}
			for range 4 {
				commands, _ := f.next()
				for vhost, n := range commands {
					taken[vhost] += n
				}
			}
			if first, second := taken[busyVhost], taken[f.quietVhost]; first == 0 || first != second {
				t.Errorf("%s: the vhosts have %d and %d commands in four entries, want equal shares", name, first, second)
			}
		})
	}
}

func TestMaxInFlightSparesAVhostThatHasLittle(t *testing.T) {
	f := newTenants(t, Options{MaxInFlight: 1 << 20})
	busy := f.submit(busyVhost, publishes(busyVhost, "", 1, 1<<20)...)
	quiet := f.submit(f.quietVhost, publishes(f.quietVhost, "", 1, 100)...)
	if busy.hasCapacity() || !quiet.hasCapacity() {
		t.Errorf("capacity: busy %v, quiet %v", busy.hasCapacity(), quiet.hasCapacity())
	}
}

// The first entry is bounded too, even if a command in it creates the route.
func TestFanOutIsBoundedInEveryEntry(t *testing.T) {
	toFanout := []byte("\x12alternate-exchangeS\x00\x00\x00\x0aamq.fanout")
	direct := fsm.PutBinding{Vhost: busyVhost, Source: "diverting", Destination: "0"}
	for exchange, first := range map[string]fsm.Command{
		"amq.fanout": fsm.MemberBoots{},
		"amq.direct": fsm.PutBinding{Vhost: busyVhost, Source: "amq.direct", Kind: fsm.ToExchange, Destination: "amq.fanout"},
		"amq.topic":  fsm.PutPolicy{Vhost: busyVhost, Name: "p", Pattern: "topic", ApplyTo: "exchanges", Definition: toFanout},
		"new":        fsm.PutExchange{Vhost: busyVhost, Name: "new", Type: "direct", Arguments: toFanout},
		"diverting":  fsm.DeleteBinding(direct),
	} {
		f := newTenants(t, Options{})
		f.apply(fsm.PutExchange{Vhost: busyVhost, Name: "diverting", Type: "direct", Arguments: toFanout}, direct)
		f.submit(busyVhost, append([]Submission{NewSubmission(first, nil)}, publishes(busyVhost, exchange, 100, 0)...)...)
		f.submit(f.quietVhost, publishes(f.quietVhost, "", 1, 0)...)
		if commands, copies := f.next(); copies > maxEntryWork || commands[f.quietVhost] != 1 {
			t.Errorf("%s: the entry has the commands %v and %d copies", exchange, commands, copies)
		}
		if _, copies := f.next(); copies == 0 || copies > maxEntryWork {
			t.Errorf("%s: the second entry has %d copies", exchange, copies)
		}
	}
}

func TestCostlyVhostsAlternate(t *testing.T) {
	f := newTenants(t, Options{})
	f.bind(f.quietVhost, wide)
	vhosts := []uint64{busyVhost, f.quietVhost}
	for _, vhost := range vhosts {
		f.submit(vhost, publishes(vhost, "amq.fanout", 100, 0)...)
	}
	for i := range 3 {
		if commands, _ := f.next(); commands[vhosts[i%2]] == 0 {
			t.Errorf("entry %d has the commands %v", i, commands)
		}
	}
}

func TestFanOutWaitsForTheDiskButOthersDoNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const bytes = slowCopyRate / wide // a second for each message
		f := newTenants(t, Options{MaxUnwritten: 4 * slowCopyRate})
		want := func(after time.Duration, busy, quiet int) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			if got, _ := f.next(); got[busyVhost] != busy || got[f.quietVhost] != quiet {
				t.Errorf("the entry has the commands %v, want %d and %d", got, busy, quiet)
			}
		}
		f.submit(busyVhost, publishes(busyVhost, "amq.fanout", 100, bytes)...)
		want(0, 4, 0)
		f.submit(busyVhost, publishes(busyVhost, "", 1, 0)...)
		f.submit(f.quietVhost, publishes(f.quietVhost, "amq.fanout", 10, bytes)...)
		want(time.Second, 1, 10)
		if got := f.Backlogged(time.Second); !slices.Equal(got, []uint64{busyVhost}) {
			t.Errorf("the backlogged vhosts are %v", got)
		}
		want(time.Second, 1, 0) // it never stops entirely
		for i := range wide {
			q, _ := f.options.Machine.Queue(busyVhost, fmt.Sprint(i))
			f.apply(fsm.Purge{Queue: q.Number})
		}
		want(fanOutRetry, 4, 0)
	})
}

func TestVhostThatOutrunsTheDiskWaitsBeforeTheAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 8 << 20
		f := newTenants(t, Options{MaxUnwritten: limit})
		flood := publishes(busyVhost, "", 100, 100_000)
		for i := range flood {
			flood[i].Publish.RoutingKey = "0"
		}
		f.submit(busyVhost, flood...)
		for range len(flood) {
			f.submit(f.quietVhost, publishes(f.quietVhost, "amq.fanout", 1, 100)...)
			if got, _ := f.next(); got[f.quietVhost] != 1 {
				t.Fatalf("the entry has the commands %v", got)
			}
		}
		if _, unwritten := f.options.Machine.Bodies(); unwritten < limit/4 || unwritten > limit*5/8 {
			t.Errorf("%d bytes are unwritten, with the alarm at %d", unwritten, limit)
		}
	})
}

func TestTransactionOfTooManyCopiesIsNotLogged(t *testing.T) {
	f := newTenants(t, Options{MaxCopies: func() int64 { return 5 * wide }})
	commit := func(messages int, refusal string) {
		t.Helper()
		var r fsm.Result
		all := slices.Repeat([]fsm.Command{&fsm.Publish{Vhost: busyVhost, Exchange: "amq.fanout"}}, messages)
		f.submit(busyVhost, NewSubmission(&fsm.Transaction{Operations: all}, CompleterFunc(func(got fsm.Result) { r = got })))
		code, want := fsm.PreconditionFailed, 0
		if refusal == "" {
			code, want = fsm.OK, messages*wide
		}
		if _, copies := f.next(); copies != uint64(want) || r.Code != code || !strings.Contains(r.Message, refusal) {
			t.Errorf("%d messages: %d copies and %q, want %d and %q", messages, copies, r.Message, want, refusal)
		}
	}
	commit(5, "")
	commit(6, "--memory")
	f.apply(fsm.PutLimit{Vhost: busyVhost, Name: "max-transaction-copies", Value: 2 * wide})
	commit(2, "")
	commit(3, "max-transaction-copies (2000)")
	f.apply(fsm.PutLimit{Vhost: busyVhost, Name: "max-transaction-copies", Value: 1})
	commit(1, "")
}

func TestPolicyChangeHoldsOnlyItsOwnVhost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTenants(t, Options{})
		c, end, err := f.BeginPolicyChange(t.Context(), busyVhost, fsm.PutPolicy{Vhost: busyVhost, Name: "p",
			Pattern: `^(?!amq\.).*7`, ApplyTo: "all", Definition: []byte("\x0amax-lengthI\x00\x00\x00\x01")})
		if _, matched := c.(*fsm.Matched); err != nil || !matched {
			t.Fatalf("got %T, %v; want the names matched before the entry", c, err)
		}
		for _, vhost := range []uint64{busyVhost, f.quietVhost} {
			go func() {
				if _, err := f.submit(vhost).Call(t.Context(), fsm.PutQueue{Vhost: vhost, Name: "new"}); err != nil {
					t.Error(err)
				}
			}()
		}
		for _, vhost := range []uint64{f.quietVhost, busyVhost} {
			synctest.Wait()
			if got, _ := f.next(); len(got) != 1 || got[vhost] != 1 {
				t.Errorf("the entry has the commands %v, want one of vhost %d", got, vhost)
			}
			end()
			end = synctest.Wait
		}
	})
}
