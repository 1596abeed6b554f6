package closes

import (
	"time"

	"github.com/warrenmq/warren/internal/nativecheck"
)

// ForNative converts the timeline for the judge of native clients. It must be called after AddLog.
func (t *Timeline) ForNative(nodes int, origin time.Time) nativecheck.Timeline {
	out := nativecheck.Timeline{Origin: origin, Nodes: nodes}
	for _, p := range t.spans {
		period := func(extra time.Duration) nativecheck.Period {
			if p.to == forever {
				return nativecheck.Period{Start: p.from}
			}
			return nativecheck.Period{Start: p.from, End: p.to.Add(extra)}
		}
		switch p.state {
		case serving:
			out.Terms = append(out.Terms, nativecheck.Term{Period: period(0), Node: p.node})
		case Down:
			out.Troubles = append(out.Troubles, nativecheck.Trouble{Period: period(0), Kind: nativecheck.Down, Node: p.node})
		case Network, Frozen, Stalled:
			out.Troubles = append(out.Troubles,
				nativecheck.Trouble{Period: period(recovery), Kind: nativecheck.Impaired, Node: p.node})
		}
	}
	return out
}
