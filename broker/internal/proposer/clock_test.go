package proposer

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestRule14ClockSlewIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wall := time.Now().UnixMilli()
		var c Clock
		c.NoteApplied()
		c.Start(wall - 60_000) // a minute behind the wall clock
		time.Sleep(10 * time.Second)
		if got := c.Now() - (wall - 60_000); got < 10_990 || got > 11_010 {
			t.Fatalf("a clock that is behind advanced by %d ms in 10 s, want 11,000", got)
		}
		c.Start(wall + 60_000) // a minute ahead
		time.Sleep(10 * time.Second)
		before := c.Now()
		time.Sleep(10 * time.Second)
		if got := c.Now() - before; got < 8_990 || got > 9_010 {
			t.Fatalf("a clock that is ahead advanced by %d ms in 10 s, want 9,000", got)
		}
	})
}

func TestRule14ClockCountsLeaderlessTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Clock
		c.NoteApplied()
		value := time.Now().UnixMilli()
		time.Sleep(3 * time.Second) // without a leader
		c.Start(value)
		if got := c.Now() - value; got < 2_999 || got > 3_001 {
			t.Fatalf("the clock advanced by %d ms without a leader, want 3,000", got)
		}
	})
}

func TestRule14ClockCountsFirstEntryLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Clock
		c.NoteApplied()
		value := time.Now().UnixMilli()
		c.Start(value)
		first := c.Now()
		time.Sleep(time.Second) // commit latency
		c.NoteApplied()
		c.CatchUp(first)
		if got := c.Now() - value; got < 999 || got > 1_001 {
			t.Errorf("the clock advanced by %d ms during the first entry, want 1,000", got)
		}
		c.CatchUp(value + 5_000) // an earlier leader's clock was ahead
		if got := c.Now() - value; got != 5_000 {
			t.Errorf("the clock advanced by %d ms, want 5,000", got)
		}
	})
}

func TestRule14ColdStartUsesWallClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Clock
		wall := time.Now().UnixMilli()
		c.StartCold(wall - 3_600_000)
		if got := c.Now(); got != wall {
			t.Fatalf("got %d after a cold start, want the wall clock %d", got, wall)
		}
		if ahead := c.StartCold(wall + 120_000); ahead != 2*time.Minute {
			t.Fatalf("the stored value is reported as %v ahead, want 2m", ahead)
		}
		if got := c.Now(); got < wall+120_000 {
			t.Fatalf("the clock ran backwards to %d", got)
		}
	})
}

func TestRule14WallClockJumpChangesOnlyRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var offset time.Duration
		c := Clock{Offset: func() time.Duration { return offset }}
		c.NoteApplied()
		c.Start(time.Now().UnixMilli())
		for _, jump := range []struct {
			by   time.Duration
			want int64
		}{{time.Hour, 11_000}, {-time.Hour, 9_000}} {
			offset = jump.by
			before := c.Now()
			time.Sleep(10 * time.Second)
			if got := c.Now() - before; got < jump.want-10 || got > jump.want+10 {
				t.Errorf("after a wall clock jump of %v, the clock advanced by %d ms in 10 s, want %d",
					jump.by, got, jump.want)
			}
		}
	})
}
