package management

import (
	"cmp"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
)

// coarseHistory is the response of the routes for the history that outlives a leader.
type coarseHistory struct {
	IntervalSeconds float64                 `json:"interval_seconds"`
	Samples         []broker.TrafficSummary `json:"samples"` // oldest first
}

// respondHistory answers with the samples since the query's age, which defaults to retention.
func (c *call) respondHistory(retention time.Duration, since func(from time.Time) []broker.TrafficSummary) error {
	age, err := querySeconds(c.r.URL.Query(), "age")
	if err != nil {
		return err
	}
	return c.ok(coarseHistory{traffic.PeriodLength.Seconds(), since(time.Now().Add(-min(cmp.Or(age, retention), retention)))})
}

func (c *call) totalHistory() error {
	return c.respondHistory(traffic.TotalRetention, c.inspection.TotalHistory)
}

func (c *call) queueHistory() error {
	_, q, err := c.lookupQueue()
	if err != nil {
		return err
	}
	return c.respondHistory(traffic.QueueRetention, func(from time.Time) []broker.TrafficSummary {
		return c.inspection.QueueHistory(&q, from)
	})
}
