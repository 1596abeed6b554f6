package drain

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/sweep"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/fsm"
)

// Facts is the state of a queue from which Diagnose works.
type Facts struct {
	Traffic      *traffic.Report
	Obstacles    dispatch.Obstacles
	Consumers    []Consumer // describes Obstacles.Eligible
	GroupHolders []Consumer // describes Obstacles.GroupHolders
	NextRetry    time.Time  // Obstacles.NextDue on this node's clock
	DeadLetters  sweep.Retained

	Now          time.Time
	DeadLetterAt time.Time // when its TTL dead-letters the oldest ready message; zero if never
	HadConsumer  bool
	Paused       bool
	Scheduled    uint64
	Offline      bool // see the State of that name
}

// Consumer is the state of one consumer.
type Consumer struct {
	Name    Name
	Block   dispatch.Block
	Unacked uint64
	Oldest  time.Duration // age of its oldest unacknowledged delivery
	Stuck   bool          // its prefetch count has been reached for the whole Window
}

// diagnosis collects the reasons of one queue.
type diagnosis struct {
	*Facts
	progress
	ready, unacked uint64
	deferred       uint64 // the part of ready that waits for a retry delay
	reasons        []Reason
}

// Diagnose returns the state of a queue and the reasons for it.
func Diagnose(f *Facts) (r Report) {
	d := diagnosis{Facts: f, progress: measure(f.Traffic, Window),
		ready: uint64(f.Traffic.Current[traffic.Ready]), unacked: uint64(f.Traffic.Current[traffic.Unacked])}
	d.deferred = min(uint64(f.Obstacles.Deferred), d.ready)
	d.checkQueue()
	if !f.Paused { // consumers may be stopped or stuck during a pause
		d.checkGroups()
		d.checkConsumers()
		d.checkSettlements()
	}
	d.checkLimits()
	d.checkDeadLetters()
	if d.deferred > 0 {
		d.add(Reason{Cause: RetryPending, Messages: d.deferred, RetryAt: f.NextRetry})
	}
	for _, stuck := range []bool{true, false} {
		for _, reason := range d.reasons {
			if reason.Stuck == stuck {
				r.Reasons = append(r.Reasons, reason)
			}
		}
	}
	for _, c := range f.Consumers {
		r.OldestUnacked = max(r.OldestUnacked, c.Oldest)
	}
	r.State = d.state()
	if r.State == Empty && f.Scheduled > 0 {
		r.State = Waiting
	}
	return r
}

func (d *diagnosis) add(r Reason) { d.reasons = append(d.reasons, r) }

func (d *diagnosis) anyStuck() bool {
	return slices.ContainsFunc(d.reasons, func(r Reason) bool { return r.Stuck })
}

func (d *diagnosis) state() State {
	switch stuck := d.anyStuck(); {
	case stuck && d.moving && (d.polled || d.hasWorkingConsumer()):
		return PartlyStalled
	case stuck:
		return Stalled
	case d.Offline:
		return Offline
	case len(d.reasons) > 0 && !slices.ContainsFunc(d.reasons, waitsForConsumers):
		return Waiting
	case len(d.reasons) > 0:
		return Busy
	case d.ready+d.unacked == 0:
		return Empty
	}
	return Draining
}

func waitsForConsumers(r Reason) bool {
	return !slices.Contains([]Cause{RetryPending, TTLPending, Paused, RateLimit, UnackedLimit, KeyRateLimit,
		KeyUnackedLimit}, r.Cause)
}

func (d *diagnosis) hasWorkingConsumer() bool {
	notReading := slices.ContainsFunc(d.reasons, func(r Reason) bool { return r.Stuck && r.Cause == NotReading })
	return slices.ContainsFunc(d.Consumers, func(c Consumer) bool {
		return !c.Stuck && (c.Block != dispatch.NotWritable || !notReading)
	})
}

// checkQueue adds the reasons that do not depend on a particular consumer.
func (d *diagnosis) checkQueue() {
	if d.ready == 0 {
		return
	}
	if d.Obstacles.Unreadable {
		d.add(Reason{Cause: Unreadable, Stuck: true, Messages: d.ready})
	}
	if len(d.Consumers) == 0 && !d.polled && !d.Paused {
		d.add(d.withoutConsumer())
	}
	if d.Obstacles.OverBudget {
		d.add(Reason{Cause: OutputBudget, Stuck: d.halted, Messages: d.ready})
	}
}

// withoutConsumer tells a queue that delays messages by their TTL from one that lacks a consumer. A
// work queue may have the same settings, but has had a consumer.
func (d *diagnosis) withoutConsumer() Reason {
	switch {
	case d.Offline:
		return Reason{Cause: ClientOffline, Messages: d.ready}
	case d.DeadLetterAt.IsZero() || d.HadConsumer:
		return Reason{Cause: NoConsumer, Stuck: true, Messages: d.ready}
	case d.Now.Sub(d.DeadLetterAt) >= Window:
		return Reason{Cause: TTLOverdue, Stuck: true, Messages: d.ready, RetryAt: d.DeadLetterAt}
	}
	return Reason{Cause: TTLPending, Messages: d.ready, RetryAt: d.DeadLetterAt}
}

// checkLimits adds the waits that the operator intends, and that for the memory of an index.
func (d *diagnosis) checkLimits() {
	o, waiting := &d.Obstacles, d.ready-d.deferred
	if d.Paused {
		d.add(Reason{Cause: Paused, Messages: d.ready})
	}
	if d.Paused || waiting == 0 {
		return
	}
	if o.AtUnackedLimit {
		d.add(Reason{Cause: UnackedLimit, Messages: waiting})
	}
	if o.NextAllowed > 0 {
		d.add(Reason{Cause: RateLimit, Messages: waiting, RetryAt: d.Now.Add(o.NextAllowed)})
	}
	if k := o.BlockedKeys; k.Messages > 0 {
		d.add(Reason{Cause: KeyUnackedLimit, Messages: min(uint64(k.Messages), waiting), Groups: k.Keys})
	}
	if k := o.SpacedKeys; k.Messages > 0 {
		d.add(Reason{Cause: KeyRateLimit, Messages: min(uint64(k.Messages), waiting), Groups: k.Keys})
	}
	if o.Unlisted > 0 {
		r := Reason{Cause: KeyIndexFull, Stuck: d.halted && o.NextAllowed == 0, Messages: min(o.Unlisted, waiting)}
		if o.Intervals > 0 {
			r.Detail = fmt.Sprintf("%d keys stay in it until their interval of delivery-rate-per-key ends", o.Intervals)
		}
		d.add(r)
	}
}

func (d *diagnosis) checkGroups() {
	if d.ready == 0 || d.Obstacles.HeldGroups == 0 {
		return
	}
	r := Reason{Cause: GroupHeld, Stuck: d.halted, Messages: min(uint64(d.Obstacles.Aside), d.ready),
		Groups: d.Obstacles.HeldGroups}
	for _, c := range d.GroupHolders {
		r.count(c, d.halted)
	}
	d.add(r)
}

// checkConsumers adds the reasons why consumers take no messages. While one consumer can take a
// message, the others are reported only if they are stuck.
func (d *diagnosis) checkConsumers() {
	waiting := d.ready - d.deferred
	available := func(c Consumer) bool { return c.Block == dispatch.NotBlocked }
	blocked := waiting > 0 && len(d.Consumers) > 0 && !slices.ContainsFunc(d.Consumers, available)
	for _, kind := range []struct {
		block dispatch.Block
		cause Cause
	}{{dispatch.PrefetchFull, PrefetchFull}, {dispatch.WindowFull, ChannelPrefetchFull},
		{dispatch.NoLinkCredit, NoLinkCredit}, {dispatch.NotWritable, NotReading}} {
		all, stuck := Reason{Cause: kind.cause, Messages: waiting}, Reason{Cause: kind.cause}
		halted := d.halted || blocked && kind.cause == NotReading && measure(d.Traffic, ReadWindow).halted
		for _, c := range d.Consumers {
			if c.Block != kind.block {
				continue
			}
			all.count(c, halted)
			if c.Stuck {
				stuck.count(c, true)
				stuck.Messages += c.Unacked
			}
		}
		switch {
		case stuck.Consumers > 0 && (!blocked || !d.halted && stuck.Consumers < len(d.Consumers)):
			d.add(stuck)
		case blocked && all.Consumers > 0:
			d.add(all)
		}
	}
	if waiting > 0 && d.Obstacles.Standby > 0 && (blocked || d.Obstacles.Handover) {
		d.add(Reason{Cause: SingleActiveConsumer, Stuck: d.halted, Messages: waiting, Consumers: d.Obstacles.Standby})
	}
}

// count adds a consumer to those concerned. It is stuck by itself, or if its whole queue has halted.
func (r *Reason) count(c Consumer, halted bool) {
	r.Consumers++
	if !c.Stuck && !halted {
		return
	}
	r.Stuck = true
	if c.Name != (Name{}) && len(r.Examples) < maxExamples {
		c.Name.Oldest = c.Oldest
		r.Examples = append(r.Examples, c.Name)
	}
}

// checkSettlements adds the reasons why delivered messages stay in the queue.
func (d *diagnosis) checkSettlements() {
	switch {
	case d.looping && d.deferred == 0 && len(d.Consumers) > 0:
		d.add(Reason{Cause: RequeueLoop, Stuck: true, Messages: d.ready + d.unacked})
	case d.halted && d.unacked > 0 && !d.anyStuck():
		r := Reason{Cause: Unacknowledged, Stuck: true, Messages: d.unacked}
		for _, c := range d.Consumers {
			if c.Unacked > 0 {
				r.count(c, true)
			}
		}
		d.add(r)
	}
}

func (d *diagnosis) checkDeadLetters() {
	retained := d.DeadLetters
	if retained.Messages == 0 {
		return
	}
	cause := DeadLetterUnroutable
	if retained.Refusal.Code == fsm.QueueFull {
		cause = DeadLetterTargetFull
	}
	_, detail, _ := strings.Cut(retained.Refusal.Message, " - ") // omits the name of the code
	d.add(Reason{Cause: cause, Stuck: true, Messages: retained.Messages, RetryAt: retained.RetryAt, Detail: detail})
}
