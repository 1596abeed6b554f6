package proposer

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// newClock returns a clock at a feature level, whose wall clock has the offset *wall.
func newClock(level uint16) (c *Clock, wall *time.Duration) {
	wall = new(time.Duration)
	c = &Clock{Offset: func() time.Duration { return *wall }}
	c.Attach(func() uint16 { return level })
	return c, wall
}

// readings returns the wall clocks of other voters, which have the given offsets.
func readings(voters int, offsets ...time.Duration) Readings {
	r := Readings{Voters: voters}
	for _, offset := range offsets {
		r.Others = append(r.Others, Reading{Wall: time.Now().Add(offset), Asked: time.Now(), Answered: time.Now()})
	}
	return r
}

func expectAdvance(t *testing.T, c *Clock, from, want int64) {
	t.Helper()
	if got := c.Now() - from; got > want || got < want-10 {
		t.Errorf("the clock advanced by %d ms, want %d", got, want)
	}
}

func TestRule14ClockSlewIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newClock(fsm.LevelClockOffset - 1)
		c.Start(0, fsm.ClockOffset{}, false, readings(3, 0, 0))
		for offset, want := range map[time.Duration]int64{time.Hour: 11_000, -time.Hour: 9_000} {
			c.Update(readings(3, offset, offset))
			before := c.Now()
			time.Sleep(10 * time.Second)
			expectAdvance(t, c, before, want)
		}
	})
}

func TestRule14ClockCountsLeaderlessTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newClock(fsm.LevelClockOffset)
		c.NoteApplied(1, 5_000)
		time.Sleep(3 * time.Second)
		c.Start(5_000, fsm.ClockOffset{}, true, readings(3, 0))
		expectAdvance(t, c, 5_000, 3_000)
	})
}

func TestRule14ClockCountsFirstEntryLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newClock(fsm.LevelClockOffset)
		c.NoteApplied(1, 5_000)
		time.Sleep(time.Second)
		c.NoteApplied(1, 5_100) // it commits only with the new leader's first entry
		c.NoteApplied(2, 0)
		c.Start(5_100, fsm.ClockOffset{}, c.Follows(5_100), readings(3))
		expectAdvance(t, c, 5_000, 1_000)

		c.NoteApplied(3, 5_200) // another leader could not count that second
		c.Start(5_200, fsm.ClockOffset{}, true, readings(3))
		expectAdvance(t, c, 5_200, 0)
	})
}

func TestRule14ColdStartUsesMajorityOfWallClocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const down, wrong = time.Hour, 6 * time.Hour
		for name, test := range map[string]struct {
			own    time.Duration
			others Readings
			want   time.Duration
		}{
			"a single node":          {0, readings(1), down},
			"a single node behind":   {-wrong, readings(1), 0},
			"ahead of one":           {wrong, readings(3, 0), down},
			"behind one":             {-wrong, readings(3, 0), 0},
			"behind two":             {-wrong, readings(3, 0, 0), down},
			"no answer":              {wrong, readings(3), 0},
			"two of five are ahead":  {wrong, readings(5, wrong, 0), down},
			"half of four are ahead": {wrong, readings(4, wrong, 0, 0), down},
		} {
			c, wall := newClock(fsm.LevelClockOffset)
			*wall = test.own
			stored := time.Now().Add(-down).UnixMilli() - 777
			if got := c.Start(stored, fsm.ClockOffset{Offset: 777, Min: 777, Max: 777}, false, test.others); got != test.want {
				t.Errorf("%s: got a downtime of %v, want %v", name, got, test.want)
			}
			expectAdvance(t, c, stored, test.want.Milliseconds())
		}
	})
}

func TestRule14WallClockJumpChangesOnlyOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, wall := newClock(fsm.LevelClockOffset)
		c.Start(0, fsm.ClockOffset{}, false, readings(1))
		for _, *wall = range []time.Duration{time.Hour, -time.Hour} {
			before, offset := c.stamp()
			if offset == nil || offset.Offset != wall.Milliseconds() || offset.Max != offset.Offset {
				t.Errorf("after a jump to %v, the next entry records %+v", *wall, offset)
			}
			time.Sleep(10 * time.Second)
			expectAdvance(t, c, before, 10_000)
			c.Update(readings(1))
			if _, entry := c.Due(); entry {
				t.Error("an unchanged offset is recorded again")
			}
		}
	})
}

func TestReadingsFromBeforeAJumpDoNotHideIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, wall := newClock(fsm.LevelClockOffset)
		now := time.Now()
		early := Readings{Voters: 3, Others: []Reading{{now, now, now}, {now, now, now}}}
		c.Start(0, fsm.ClockOffset{}, false, early)
		time.Sleep(time.Second)
		*wall = time.Hour
		c.Update(early)
		if _, offset := c.stamp(); offset == nil || offset.Max < time.Hour.Milliseconds() {
			t.Errorf("the next entry records %+v, which rules out that all clocks have jumped", offset)
		}
	})
}
