package broker

import (
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/stats/latency"
)

// ConfirmLatency reports how long the publishes that this node accepted took to commit, newest
// first. It covers all vhosts, and is therefore empty without the monitoring tag.
func (i *Inspection) ConfirmLatency() []latency.Sample {
	if !i.viewer.Is(auth.Monitoring) {
		return nil
	}
	return i.logStats.Confirm.Samples(time.Now())
}
