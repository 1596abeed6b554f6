package flow

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Cause is the watermark that an alarm's reason describes.
type Cause uint8

// The causes of an alarm. The zero value means that there is none.
const (
	FullMemory Cause = iota + 1
	SlowDisk         // too many messages are unwritten
	FullDisk
)

// Holding is what the objects of one kind in one vhost take of a resource.
type Holding struct {
	Vhost  string
	Kind   string // a plural, such as "bindings"
	Advice string
	Bytes  uint64
}

const (
	holdingsInterval = 10 * time.Second
	// minHoldingDivisor gives the part of a watermark below which a holding does not explain an alarm.
	minHoldingDivisor = 32
	// maxDiskWatermark caps the disk watermark for that purpose, which is unrelated to the space in use.
	maxDiskWatermark = 32 << 20
	holdingPrefix    = "; the largest share is the "
)

// SetHoldings sets the source from which an alarm learns what holds its resource. Call it before
// WatchWatermarks.
func (c *Controller) SetHoldings(list func(Cause) []Holding) { c.largest.list = list }

// WithoutHolding returns a reason of LocalAlarm without the vhost, for users of other vhosts.
func WithoutHolding(reason string) string {
	reason, _, _ = strings.Cut(reason, holdingPrefix)
	return reason
}

// nameHolding adds the largest holding to this node's new pressure, and logs it if it has changed.
func (c *Controller) nameHolding(own *pressure) {
	before := c.largest
	own.holding = c.largest.describe(own.cause, own.missing, new(c.currentWatermarks()))
	h := c.largest.named
	before.named.Bytes = h.Bytes // a new size alone is not logged
	if own.holding != "" && !c.largest.tooFew && (h != before.named || before.tooFew) {
		c.log.Warn("a vhost holds the largest share of a scarce resource", "alarm", own.low.String(),
			"vhost", h.Vhost, "kind", h.Kind, "bytes", h.Bytes, "advice", h.Advice)
	}
}

// largestHolding follows the largest holding during an alarm. Only WatchWatermarks uses it.
type largestHolding struct {
	list    func(Cause) []Holding // may be nil
	cause   Cause
	checked time.Time
	named   Holding // zero if none is large enough
	tooFew  bool    // removing all holdings would not end the disk alarm
}

// describe returns the text that operators see after an alarm's reason, or "". It names another
// holding only when that is a quarter larger. missing is pressure.missing.
func (l *largestHolding) describe(cause Cause, missing uint64, w *Watermarks) string {
	if cause != l.cause {
		*l = largestHolding{list: l.list, cause: cause}
	}
	if cause != 0 && l.list != nil && time.Since(l.checked) >= holdingsInterval {
		watermark := [...]uint64{FullMemory: w.MaxMemory, SlowDisk: w.MaxUnwritten, FullDisk: min(w.MinDiskFree, maxDiskWatermark)}
		all := l.list(cause)
		for _, h := range all {
			missing -= min(missing, h.Bytes)
		}
		l.tooFew = missing > 0
		l.choose(all, watermark[cause]/minHoldingDivisor)
		l.checked = time.Now()
	}
	if l.named == (Holding{}) {
		return ""
	}
	h, mib := l.named, float64(l.named.Bytes)/(1<<20)
	if l.tooFew {
		return fmt.Sprintf("%sother files on the disk: purging would not end the alarm, "+
			"as the largest backlog is %.1f MiB, in vhost %.80q", holdingPrefix, mib, h.Vhost)
	}
	return fmt.Sprintf("%s%s of vhost %.80q (%.1f MiB): %s", holdingPrefix, h.Kind, h.Vhost, mib, h.Advice)
}

func (l *largestHolding) choose(all []Holding, minBytes uint64) {
	weight := func(h Holding) uint64 {
		if h.Vhost == l.named.Vhost && h.Kind == l.named.Kind {
			return h.Bytes + h.Bytes/4
		}
		return h.Bytes
	}
	all = slices.DeleteFunc(all, func(h Holding) bool { return weight(h) < minBytes })
	l.named = slices.MaxFunc(append(all, Holding{}), func(a, b Holding) int {
		return cmp.Or(cmp.Compare(weight(a), weight(b)), strings.Compare(b.Vhost, a.Vhost))
	})
}
