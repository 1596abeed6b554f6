package closes

import (
	"time"

	"github.com/warrenmq/warren/broker/history/amqpcheck"
)

// ForNative converts the timeline for the judge of native clients. It must be called after AddLog.
func (t *Timeline) ForNative(nodes int, origin time.Time) amqpcheck.NativeTimeline {
	out := amqpcheck.NativeTimeline{Origin: origin, Nodes: nodes}
	for _, p := range t.spans {
		period := func(extra time.Duration) amqpcheck.NativePeriod {
			if p.to == forever {
				return amqpcheck.NativePeriod{Start: p.from}
			}
			return amqpcheck.NativePeriod{Start: p.from, End: p.to.Add(extra)}
		}
		switch p.state {
		case serving:
			out.Terms = append(out.Terms, amqpcheck.NativeTerm{Period: period(0), Node: p.node})
		case Down:
			out.Troubles = append(out.Troubles, amqpcheck.NativeTrouble{Period: period(0), Kind: amqpcheck.NativeDown, Node: p.node})
		case Network, Frozen, Stalled:
			out.Troubles = append(out.Troubles,
				amqpcheck.NativeTrouble{Period: period(recovery), Kind: amqpcheck.NativeImpaired, Node: p.node})
		}
	}
	return out
}
