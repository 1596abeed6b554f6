package connio

import (
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestReserveAdmitsOneLargeMessagePerIntervalOverTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		b := NewBudget(size)
		reserved := 0
		for b.Reserve(size) {
			reserved++
		}
		if !b.Reserve(MinBuffered) {
			t.Error("a small message was refused")
		}
		time.Sleep(forceInterval)
		if first, second := b.Reserve(size), b.Reserve(size); !first || second {
			t.Errorf("after forceInterval: got %v and %v, want exactly one reservation", first, second)
		}
		for range reserved + 1 {
			b.Release(size)
		}
		if got := b.Reserved(); got != 0 {
			t.Errorf("got %d reserved bytes after releasing all, want 0", got)
		}
	})
}
