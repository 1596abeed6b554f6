package connio

import (
	"bytes"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

const mib = 1 << 20

func fixed(bytes int64) func() int64 { return func() int64 { return bytes } }

func TestPoolServesWaitersInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(fixed(64*mib), nil)
		expect := func(what string, waiter uint64, bytes int64, want bool) {
			t.Helper()
			if got := p.TryAcquire(waiter, bytes); got != want {
				t.Fatalf("%s: admitted is %t", what, got)
			}
		}
		expect("the first body", 1, 40*mib, true)
		expect("a body that does not fit", 2, 60*mib, false)
		expect("a later body that would fit", 3, 10*mib, false)
		expect("a medium body", 4, 2*mib, true)
		if !p.Contended(40*mib) || p.Contended(2*mib) {
			t.Error("only the huge bodies have waiters")
		}
		p.Release(40 * mib)
		expect("the first waiter again", 1, 40*mib, false)
		expect("the oldest waiter", 2, 60*mib, true)
		p.Release(60 * mib)
		expect("a body above the capacity, behind others", 5, 100*mib, false)
		time.Sleep(2 * ticketLifetime)
		expect("the same, after the others have left", 5, 100*mib, true)
		expect("a body beside it", 6, 5*mib, false)
	})
}

func TestPoolWaitsForBacklog(t *testing.T) {
	backlog := int64(60 * mib)
	p := NewPool(fixed(64*mib), func() int64 { return backlog })
	if p.TryAcquire(1, 5*mib) || !p.TryAcquire(2, 2*mib) {
		t.Error("the backlog must delay huge bodies, and no others")
	}
	if backlog = 0; !p.TryAcquire(1, 5*mib) {
		t.Error("a body was refused after the backlog had gone")
	}
}

func budgetWithPool() *Budget {
	b := NewBudget(16 * mib)
	b.Large = NewPool(fixed(8*mib), nil)
	return b
}

func largeOf(body ...[]byte) Large {
	return Large{Head: []byte("<"), Tail: []byte(">"), Body: body, PieceBytes: 100_000,
		AppendPiece: func(b, piece []byte, _ int) []byte { return append(b, piece...) }}
}

// A large body keeps its place among other frames, is encoded in small steps, and holds its part of
// the pool until it is written.
func TestLargeBodyIsWrittenByReference(t *testing.T) {
	here, there := net.Pipe()
	budget := budgetWithPool()
	o := NewOutgoing(here, budget, nil)
	first, second := bytes.Repeat([]byte("a"), 3*mib), bytes.Repeat([]byte("b"), 2*mib+1)
	m, encoded := largeOf(first, second), 0
	m.AppendPiece = func(b, piece []byte, offset int) []byte {
		if offset != encoded || len(b) > largeWrite {
			t.Errorf("offset %d after %d bytes, with %d buffered", offset, encoded, len(b))
		}
		encoded += len(piece)
		return append(b, piece...)
	}
	o.Append(func(b []byte) []byte { return append(b, "before"...) })
	o.AppendLarge(m)
	o.AppendLarge(Large{Head: []byte("cancelled"), Unwanted: func() bool { return true }})
	o.AppendLarge(largeOf(second))
	o.Append(func(b []byte) []byte { return append(b, "after"...) })
	if o.Writable() || budget.Reserve(5*mib) {
		t.Error("there is room beside the large bodies")
	}
	o.Close()
	go func() { _ = o.Run(); _ = here.Close() }()
	got, _ := io.ReadAll(there)
	if want := "before<" + string(first) + string(second) + "><" + string(second) + ">after"; string(got) != want {
		t.Errorf("read %d bytes that differ from the %d that were appended", len(got), len(want))
	}
	if budget.Used() != 0 || budget.Large.Used() != 0 {
		t.Errorf("%d and %d bytes are still charged", budget.Used(), budget.Large.Used())
	}
}

type pendingText string

func (p pendingText) AppendPending(b []byte) []byte { return append(b, p...) }

func TestPendingFramesDoNotWaitForLaterLargeBodies(t *testing.T) {
	here, there := net.Pipe()
	o := NewOutgoing(here, nil, nil)
	first := largeOf([]byte("a"))
	first.AppendPiece = func(b, piece []byte, _ int) []byte {
		o.AppendLarge(largeOf([]byte("b")))
		o.Close()
		return append(b, piece...)
	}
	o.AppendLarge(first)
	o.Pend(pendingText("confirm"))
	go func() { _ = o.Run(); _ = here.Close() }()
	if got, _ := io.ReadAll(there); string(got) != "<a>confirm<b>" {
		t.Errorf("read %q", got)
	}
}

func TestFailedWriteReleasesLargeBodies(t *testing.T) {
	here, there := net.Pipe()
	_ = there.Close()
	budget := budgetWithPool()
	o := NewOutgoing(here, budget, nil)
	for range 3 {
		o.AppendLarge(largeOf(make([]byte, 2*mib)))
	}
	if err := o.Run(); err == nil || budget.Used() != 0 || budget.Large.Used() != 0 {
		t.Errorf("got error %v, with %d and %d bytes charged", err, budget.Used(), budget.Large.Used())
	}
}

func TestRemoteBufferHoldsLargeBodiesUntilDrained(t *testing.T) {
	r := RemoteBuffer{Budget: budgetWithPool()}
	for _, step := range []struct{ add, used int64 }{
		{mib, 0}, {5 * mib, 5 * mib}, {-mib, 5 * mib}, {-5 * mib, 0}, {2 * mib, 2 * mib}, {-1 << 62, 0}, {5 * mib, 0},
	} {
		r.Add(step.add)
		if r.Budget.Large.Used() != step.used {
			t.Fatalf("%d bytes are charged after adding %d, want %d", r.Budget.Large.Used(), step.add, step.used)
		}
	}
}
