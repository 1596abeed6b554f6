package term

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

const (
	clockCheckInterval = time.Second     // between checks of the leader's own wall clock
	clockReadInterval  = 5 * time.Second // between readings of the other voters' clocks
)

// startClock sets the cluster clock, once all earlier entries are applied (rule 14). It returns the
// downtime that it has added.
func (d *Duties) startClock(ctx context.Context, readings proposer.Readings) time.Duration {
	stored, self := d.Machine.Clock(), d.Node.Self().Server
	// If this process is in the log, the last entry was written after it had started.
	running := d.Clock.Follows(stored) &&
		slices.Contains(d.Machine.Boots(), fsm.MemberBoot{Server: self, Boot: d.Node.Boots()[self]})
	if !running && !d.Clock.Agree(readings) { // another voter may decide
		if more := d.WallClocks.read(ctx, d.Clock.Agree); more.HasMajority() {
			readings = more
		}
		if !d.Clock.Agree(readings) && ctx.Err() == nil {
			d.Logger.Warn("no majority of wall clocks agrees; TTLs and delays may end late",
				"clocks", len(readings.Others)+1, "voters", readings.Voters)
		}
	}
	added := d.Clock.Start(stored, d.Machine.ClockOffset(), running, readings)
	d.WallClocks.note(d.Clock.Timestamp())
	if back := d.Clock.TurnedBack(); back > time.Minute {
		d.Logger.Error("stored clock is ahead of the wall clock; downtime does not count towards TTLs and delays", "ahead", back)
	} else if stored != 0 && added >= time.Second {
		d.Logger.Info("advanced the cluster clock by the time since the last log entry", "by", added.Round(time.Millisecond))
	}
	return added
}

// WatchClocks keeps the recorded offset of the cluster clock current until ctx ends.
func (d *Duties) WatchClocks(ctx context.Context) {
	tick := time.NewTicker(clockCheckInterval)
	defer tick.Stop()
	var readAt time.Time
	for warned := false; ; {
		if jumped, _ := d.Clock.Due(); jumped || time.Since(readAt) >= clockReadInterval {
			readAt = time.Now()
			// Every voter is waited for, so that each learns its offset. Only an agreement counts at once.
			d.Clock.Update(d.WallClocks.read(ctx, func(r proposer.Readings) bool {
				if d.Clock.Agree(r) {
					d.Clock.Update(r)
				}
				return false
			}))
		}
		if d.RecordClock(ctx) != nil {
			return
		}
		d.WallClocks.note(d.Clock.Timestamp())
		offset := d.WallClocks.Offset()
		if offset.Abs() > MaxClockOffset && !warned {
			d.Logger.Warn("this node's wall clock differs from the cluster's time", "ahead", -offset.Round(time.Second))
		}
		warned = offset.Abs() > MaxClockOffset
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// MaxClockOffset is the largest error of a wall clock that is not reported as a problem.
const MaxClockOffset = time.Minute

// RecordClock writes a log entry if the offset of the cluster clock has changed, and waits for it.
func (d *Duties) RecordClock(ctx context.Context) error {
	if _, due := d.Clock.Due(); !due {
		return nil
	}
	return d.System.Barrier(ctx) // the proposer adds the offset
}
