package archive

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Target is the point to restore, by either its index or its time. The zero value is the newest.
type Target Point

var targetLayouts = []string{
	"2006-01-02T15:04:05Z07:00", "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05Z07",
	"2006-01-02T15:04Z07:00", "2006-01-02T15:04Z0700", "20060102T150405Z0700",
}

// ParseTarget parses an index, or a time with its zone.
func ParseTarget(text string) (Target, error) {
	text = strings.ToUpper(strings.TrimSpace(text))
	if index, err := strconv.ParseUint(text, 10, 63); err == nil && index > 0 {
		return Target{Index: index}, nil
	}
	if date := len(time.DateOnly); len(text) > date && text[date] == ' ' {
		text = text[:date] + "T" + text[date+1:]
	}
	text = strings.NewReplacer(" ", "", "UTC", "Z").Replace(text)
	for _, layout := range targetLayouts {
		if at, err := time.Parse(layout, text); err == nil && at.Unix() > 0 {
			return Target{Time: at.UTC().Truncate(time.Millisecond)}, nil
		}
	}
	return Target{}, errors.New("expected a log index, or a time with its zone, such as 2027-01-31T14:05:00Z or " +
		"2027-01-31T15:05:00+01:00")
}

func (t Target) String() string {
	switch {
	case t.Index > 0:
		return fmt.Sprintf("index %d", t.Index)
	case t.byTime():
		return t.Time.Format(shownTime)
	}
	return "the newest point"
}

func (t Target) byTime() bool { return !t.Time.IsZero() }

// before reports whether the target precedes a point.
func (t Target) before(p Point) bool {
	return t.Index > 0 && t.Index < p.Index || t.byTime() && t.Time.Before(p.Time)
}

// after reports whether the target follows a point.
func (t Target) after(p Point) bool { return t.Index > p.Index || t.Time.After(p.Time) }

// Refusal explains why a target cannot be restored.
type Refusal struct {
	Target Target
	Cause  error
	// The nearest points that can be restored instead, or nil.
	Earlier, Later *Point
}

func (r *Refusal) Unwrap() error { return r.Cause }

func (r *Refusal) Error() string {
	text := fmt.Sprintf("cannot restore %s: %v", r.Target, r.Cause)
	if r.Earlier != nil {
		text += fmt.Sprintf("; the nearest earlier point is %s: use --until %d", r.Earlier, r.Earlier.Index)
	}
	if r.Later != nil {
		text += fmt.Sprintf("; the nearest later point is %s: use --until %d", r.Later, r.Later.Index)
	}
	return text
}

// plan is how to reach a target.
type plan struct {
	Range
	base    int     // the position in bases at which to begin
	earlier *Point  // the end of the previous range
	later   []Range // the following ranges
}

// nextBase returns the first point that does not depend on the plan's base or on a log object.
func (p *plan) nextBase(sequence uint64) *Point {
	for _, base := range p.bases[p.base+1:] {
		if base.sequence > sequence {
			return &base.Point
		}
	}
	if len(p.later) > 0 {
		return &p.later[0].From
	}
	return nil
}

// beforeBase returns the last point that is replayed from an earlier base than the plan's.
func (p *plan) beforeBase() *Point {
	base := p.bases[p.base]
	for _, o := range slices.Backward(p.logs) {
		if o.Index < base.Index && o.Index >= p.From.Index {
			return &o.Point
		}
	}
	return p.earlier
}

func (list Catalog) plan(t Target) (*plan, error) {
	ranges, err := list.history()
	if err != nil {
		return nil, err
	}
	refusal := &Refusal{Target: t, Cause: errors.New("it is outside the archive")}
	for i, r := range slices.Backward(ranges) {
		if t.before(r.From) {
			refusal.Later = &r.From
			continue
		}
		if t.after(r.To) || t == (Target{}) && !list[len(list)-1].endsWith(r) {
			refusal.Earlier = &r.To
			break
		}
		p := &plan{Range: r, later: ranges[i+1:]}
		for p.base+1 < len(r.bases) && !t.before(r.bases[p.base+1].Point) {
			p.base++
		}
		if i > 0 {
			p.earlier = &ranges[i-1].To
		}
		return p, nil
	}
	if refusal.Earlier != nil && refusal.Later != nil {
		refusal.Cause = errors.New("it is in a gap of the archive")
	} else if t == (Target{}) {
		refusal.Cause = errors.New("the last log objects are out of order")
	}
	for _, c := range list {
		if len(c.Problems) > 0 && !t.before(c.first) && !t.after(c.last) {
			refusal.Cause = errors.New(strings.Join(c.Problems[max(0, len(c.Problems)-3):], "; "))
		}
	}
	return nil, refusal
}

// endsWith reports whether no log object of the chain lies beyond a range.
func (c *Chain) endsWith(r Range) bool {
	return len(c.logs) == 0 || c.logs[len(c.logs)-1].Point.compare(r.To) <= 0 && c.last.Index <= r.To.Index
}
