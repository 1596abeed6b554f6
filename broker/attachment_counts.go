package broker

import (
	"github.com/warrenmq/warren/broker/internal/link"
	"github.com/warrenmq/warren/broker/internal/traffic"
)

// count adds the counts of a holder's front end to the statistics. ch is nil if they concern no
// channel, or one that has closed since.
func (a *attachment) count(ch *attachedChannel, c *link.Counts) {
	s := a.session
	s.incomplete.partial.Store(c.Unfinished)
	s.leadership.broker.stats.returned.Add(uint64(c.Returned))
	meter := &s.meters.publishes
	if ch != nil {
		meter = &ch.meter
		ch.publishes.published.Add(c.Published + c.WithConfirms)
		ch.publishes.answered.Add(c.Confirmed + c.Refused)
		ch.publishes.uncommitted.Store(c.Uncommitted)
	}
	meter.Add(traffic.ConfirmRequested, int(c.WithConfirms))
	meter.Add(traffic.Confirm, int(c.Confirmed))
	meter.Add(traffic.ReturnUnroutable, int(c.Returned))
	meter.Add(traffic.DropUnroutable, int(c.Dropped))
}
