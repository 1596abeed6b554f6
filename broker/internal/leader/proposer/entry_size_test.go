package proposer

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// logRate is the bytes per second that a sizedLog commits, apart from the fixed cost of each entry.
const logRate = 50 << 20

// sizedLog runs a proposer whose entries commit one after another, in virtual time.
type sizedLog struct {
	*Proposer
	t         *testing.T
	ctx       context.Context
	tasks     sync.WaitGroup
	entries   chan int // sizes
	fixedCost atomic.Int64
	committed atomic.Int64 // bytes
	count     atomic.Int64 // entries
}

func newSizedLog(t *testing.T, fixedCost time.Duration) *sizedLog {
	l := &sizedLog{t: t, ctx: t.Context(), entries: make(chan int, maxProposals)}
	l.fixedCost.Store(int64(fixedCost))
	l.Proposer = newTestProposer(Options{Node: l})
	l.tasks.Go(l.Run)
	l.tasks.Go(l.DeliverResults)
	l.tasks.Go(l.commit)
	t.Cleanup(func() {
		l.Close()
		l.tasks.Wait()
	})
	return l
}

func (l *sizedLog) Propose([]byte, func(error)) { panic("the proposer must use ProposeTracked") }

func (l *sizedLog) ProposeTracked(entry []byte, accepted func(), _ func(error)) {
	l.entries <- len(entry)
	accepted()
}

func (l *sizedLog) commit() {
	for {
		select {
		case bytes := <-l.entries:
			time.Sleep(time.Duration(l.fixedCost.Load()) + time.Duration(bytes)*time.Second/logRate)
			l.committed.Add(int64(bytes))
			l.Applied(fsm.Applied{Term: 1, Number: uint64(l.count.Add(1))})
		case <-l.ctx.Done():
			return
		}
	}
}

func (l *sizedLog) newQueue(vhost uint64) *Queue {
	q := l.NewQueue()
	q.SetOwner(Owner{Vhost: vhost})
	return q
}

// flood starts a client that keeps window publishes in flight. It adds the confirmed bytes to total.
func (l *sizedLog) flood(vhost uint64, window, bytes int, total *atomic.Int64) {
	q, s := l.newQueue(vhost), publishes(vhost, "", 1, bytes)[0]
	s.Done = CompleterFunc(func(r fsm.Result) {
		if r.Code == fsm.OK {
			total.Add(int64(bytes))
			_ = q.Submit(l.ctx, false, s) // fails only when the test ends
		}
	})
	check(l.t, q.Submit(l.ctx, false, slices.Repeat([]Submission{s}, window)...))
}

// publishLightly sends small publishes with pauses. It returns the most bytes that committed between
// one and its result.
func (l *sizedLog) publishLightly(duration time.Duration) (behind int64) {
	q := l.newQueue(busyVhost)
	for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(7 * time.Millisecond) {
		before := l.committed.Load()
		_, err := q.CallSubmission(l.ctx, publishes(busyVhost, "", 1, 512)[0])
		check(l.t, err)
		behind = max(behind, l.committed.Load()-before)
	}
	return behind
}

// shortEntryBytes returns the size of an entry that takes the target time.
func shortEntryBytes(fixedCost time.Duration) int64 {
	return int64((max(entryTimeFactor*fixedCost, minEntryTime) - fixedCost) * logRate / time.Second)
}

// A small publish waits for the entry in flight and for its own, however many clients publish in bulk.
func TestSmallPublishWaitsBehindTwoShortEntries(t *testing.T) {
	for _, c := range []struct {
		name                   string
		clients, window, bytes int
	}{
		{"one import", 1, 3000, 1 << 10},
		{"many imports", 100, 100, 1 << 10},
		{"tiny messages", 20, 1000, 1},
		{"medium messages", 4, 16, 64 << 10},
		{"parts of large bodies", 20, 4, partBytes},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const fixedCost = 500 * time.Microsecond
				l := newSizedLog(t, fixedCost)
				for range c.clients {
					l.flood(busyVhost, c.window, c.bytes, new(atomic.Int64))
				}
				time.Sleep(50 * time.Millisecond)
				entry := max(shortEntryBytes(fixedCost), int64(c.bytes)) * 11 / 10 // with framing
				if got, want := l.publishLightly(400*time.Millisecond), maxProposals*defaultEntryBytes*11/10+entry; got > want {
					t.Errorf("the first publishes waited behind %d bytes, want at most %d", got, want)
				}
				if got, want := l.publishLightly(300*time.Millisecond), 2*entry; got > want {
					t.Errorf("a later publish waited behind %d bytes, want at most %d", got, want)
				}
			})
		})
	}
}

// Entries grow with their fixed cost, also if it changes under load, so that a slow disk or link does not
// multiply what bulk traffic pays.
func TestShortEntriesFollowTheFixedCost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newSizedLog(t, 0)
		l.flood(busyVhost, 200, 16<<10, new(atomic.Int64))
		for _, fixedCost := range []time.Duration{200 * time.Microsecond, 3 * time.Millisecond, 200 * time.Microsecond} {
			l.fixedCost.Store(int64(fixedCost))
			l.publishLightly(5 * time.Second)
			bytes, count := l.committed.Load(), l.count.Load()
			l.publishLightly(time.Second)
			got, want := (l.committed.Load()-bytes)/(l.count.Load()-count), shortEntryBytes(fixedCost)
			if got < want*7/10 || got > want*11/10 {
				t.Errorf("at a fixed cost of %v, entries have %d bytes, want about %d", fixedCost, got, want)
			}
		}
	})
}

func TestEntriesAreFullWithoutLightTraffic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newSizedLog(t, time.Millisecond)
		l.flood(busyVhost, 200, 16<<10, new(atomic.Int64))
		expectFull := func(when string) {
			bytes, count := l.committed.Load(), l.count.Load()
			time.Sleep(200 * time.Millisecond)
			if got := (l.committed.Load() - bytes) / (l.count.Load() - count); got < defaultEntryBytes*9/10 {
				t.Errorf("%s, entries have %d bytes, want about %d", when, got, defaultEntryBytes)
			}
		}
		expectFull("at first")
		l.publishLightly(100 * time.Millisecond)
		time.Sleep(lightWindow + 20*time.Millisecond)
		expectFull("after light traffic")
	})
}

func TestManyLightClientsLeaveAnotherVhostItsShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newSizedLog(t, time.Millisecond)
		var light, bulk atomic.Int64
		for range 2000 {
			l.flood(busyVhost, 1, 4<<10, &light)
		}
		l.flood(busyVhost+1, 500, 4<<10, &bulk)
		time.Sleep(time.Second)
		if light.Load() == 0 || bulk.Load() < light.Load()/2 {
			t.Errorf("the import got %d bytes and the light clients %d, want at least half as many", bulk.Load(), light.Load())
		}
	})
}

// A consumer that waits for its marks shortens the entries too.
func TestExpediteShortensEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const fixedCost = 500 * time.Microsecond
		l := newSizedLog(t, fixedCost)
		l.flood(busyVhost, 200, 16<<10, new(atomic.Int64))
		marks := l.NewPriorityQueue()
		for range 50 {
			marks.Expedite()
			time.Sleep(10 * time.Millisecond)
		}
		if got, want := l.committed.Load()/l.count.Load(), shortEntryBytes(fixedCost)*12/10; got > want {
			t.Errorf("entries have %d bytes, want at most %d", got, want)
		}
	})
}

// Marks begin every entry for as long as a consumer with little credit is busy.
func TestMarksDoNotKeepLargeCommandsOut(t *testing.T) {
	for _, bytes := range []int{partBytes, fsm.MaxInlineBody} {
		f := newTenants(t, Options{})
		f.submit(busyVhost, publishes(busyVhost, "", 2, bytes)...)
		marks := f.NewPriorityQueue()
		marks.Post(fsm.MemberBoots{})
		marks.Expedite()
		if got, _ := f.next(); got[0] != 1 || got[busyVhost] == 0 {
			t.Errorf("with publishes of %d bytes, the entry has the commands %v, want a mark and a publish", bytes, got)
		}
	}
}
