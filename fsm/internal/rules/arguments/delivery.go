package arguments

import (
	"math"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
)

// Delivery holds what restricts and orders the deliveries of a queue. A zero field sets no limit.
type Delivery struct {
	Paused                       bool  // not from a policy; see command.PauseQueue
	Interval, IntervalPerKey     int64 // between deliveries, in ns
	MaxUnacked, MaxUnackedPerKey int
	FairKey                      string // a header's name, or routing-key
	// IgnoredKey is the policy's fair-key if the queue has groups or a length limit. FairKey and the
	// limits per key are then zero.
	IgnoredKey string
}

const (
	maxRate      = 1_000_000
	rateExample  = "use a number from 1 to 1000000 with /s, /m or /h, such as 100/m"
	countExample = "use a whole number from 1, such as 20"
)

// parseRate returns the time in ns between deliveries at a rate such as 100/m, rounded up, or 0 if
// the rate is malformed.
func parseRate(text string) int64 {
	number, unit, _ := strings.Cut(text, "/")
	n, err := strconv.ParseUint(strings.TrimSpace(number), 10, 32)
	if err != nil || n == 0 || n > maxRate {
		return 0
	}
	var seconds int64
	switch strings.TrimSpace(unit) {
	case "s", "S":
		seconds = 1
	case "m", "M":
		seconds = 60
	case "h", "H":
		seconds = 3600
	}
	return (seconds*1e9 + int64(n) - 1) / int64(n)
}

func isRate(f *table.Field) bool { return isText(f) && parseRate(string(f.Value)) > 0 }

// checkFairKey refuses the combinations of policy settings in which one would have no effect.
func checkFairKey(fields []table.Field) command.Result {
	fair := table.Find(fields, "fair-key") != nil
	for i := range fields {
		switch name := fields[i].Name; {
		case !fair && strings.HasSuffix(name, "-per-key"):
			return command.Invalid("Validation failed: '%s' needs 'fair-key' in the same policy, such as "+
				"fair-key=tenant", name)
		case fair && strings.HasPrefix(name, "max-length"):
			return command.Invalid("Validation failed: 'fair-key' cannot be combined with '%s'; bound the "+
				"queue in another way, such as message-ttl=3600000", name)
		}
	}
	return command.Result{}
}

// policyText returns a setting that has no queue argument, or "" if it is unset.
func (s *Settings) policyText(key string) string {
	if f := table.Find(s.Policy, key); f != nil {
		return string(f.Value)
	}
	return ""
}

func (s *Settings) policyCount(key string) int {
	var n int64
	if f := table.Find(s.Policy, key); f != nil {
		n, _ = f.Integer()
	}
	return int(min(n, math.MaxInt32))
}

// delivery returns nil if the policy has no such setting. limited says that the queue has a length
// limit.
func (s *Settings) delivery(limited bool) *Delivery {
	if len(s.Policy) == 0 {
		return nil
	}
	d := Delivery{MaxUnacked: s.policyCount("max-unacked")}
	if rate := s.policyText("delivery-rate"); rate != "" {
		d.Interval = parseRate(rate)
	}
	key := s.policyText("fair-key")
	if _, grouped := s.Text("x-group-key"); grouped || limited {
		d.IgnoredKey = key
	} else if key != "" {
		d.FairKey, d.MaxUnackedPerKey = key, s.policyCount("max-unacked-per-key")
		d.IntervalPerKey = parseRate(s.policyText("delivery-rate-per-key"))
	}
	if d == (Delivery{}) {
		return nil
	}
	return new(d)
}

// isMistyped reports whether a header's name has spaces around it, or nearly is routing-key.
func isMistyped(name string) bool {
	return name != strings.TrimSpace(name) ||
		name != "routing-key" && strings.EqualFold(strings.ReplaceAll(name, "_", "-"), "routing-key")
}
