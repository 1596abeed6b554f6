package archive

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Refusal explains why the archive lacks a target. Repeating the restore does not help.
type Refusal struct {
	Target Target
	Cause  error
	// The nearest points that can be restored instead, or nil.
	Earlier, Later *Point

	among Catalog // in which those points must be unambiguous
}

func (r *Refusal) Unwrap() error { return r.Cause }

func (r *Refusal) Error() string {
	return fmt.Sprintf("cannot restore %s: %v%s%s", r.Target, r.Cause, r.offer("earlier", r.Earlier), r.offer("later", r.Later))
}

func (r *Refusal) offer(direction string, p *Point) string {
	if p == nil {
		return ""
	}
	index, chain := Target{Index: p.Index}, ""
	if len(r.among) > 0 && len(covering(r.among.histories(), index)) > 1 {
		for _, c := range r.among {
			if c.covers(index) && c.covers(Target{Time: p.Time}) {
				chain = "--chain " + c.ID + " "
			}
		}
	}
	return fmt.Sprintf("; the nearest %s point is %s: use %s--until %d", direction, p, chain, p.Index)
}

// plan is one way to reach a target.
type plan struct {
	Range
	history *history
	chain   *Chain
	base    int // the position in bases at which to begin
	// The nearest points of the history's other ranges, or nil.
	earlier, later *Point
	// short is set if the target is the newest point, and objects beyond the range cannot be
	// replayed.
	short error
}

// nextBase returns the first point that does not depend on the plan's base or on a log object.
func (p *plan) nextBase(sequence uint64) *Point {
	for _, base := range p.bases[p.base+1:] {
		if base.sequence > sequence {
			return &base.Point
		}
	}
	return p.later
}

// beforeBase returns the last point that is replayed from an earlier base than the plan's.
func (p *plan) beforeBase() *Point {
	base := p.bases[p.base]
	for _, o := range slices.Backward(p.logs) {
		if o.Index < base.Index && o.Index >= p.From.Index {
			return p.lastIntact(o.Point)
		}
	}
	return p.earlier
}

// lastIntact returns a point of the plan's range, unless another range gets closer to the target.
func (p *plan) lastIntact(own Point) *Point {
	if p.earlier != nil && p.earlier.Index > own.Index {
		return p.earlier
	}
	return &own
}

// plans returns a plan for each chain that has the target, beginning with the one that ends last.
func (h *history) plans(t Target) (plans []*plan) {
	for _, c := range h.chains {
		for _, r := range slices.Backward(c.Ranges) {
			if !t.before(r.From) && !t.after(r.To) {
				plans = append(plans, &plan{Range: r, history: h, chain: c})
				break
			}
		}
	}
	slices.SortStableFunc(plans, func(a, b *plan) int { return b.To.compare(a.To) })
	newest, at := t == Target{}, t
	if newest && len(plans) > 0 {
		at.Index = plans[0].To.Index
		plans = filter(plans, func(p *plan) bool { return p.To.Index == at.Index })
	}
	for _, p := range plans {
		for p.base+1 < len(p.bases) && !t.before(p.bases[p.base+1].Point) {
			p.base++
		}
		p.earlier, p.later = h.chains.nearest(at)
		logs := p.chain.logs
		if newest && (h.last.Index > p.To.Index || len(logs) > 0 && logs[len(logs)-1].Point.compare(p.To) > 0) {
			refusal := h.chains.refuse(t)
			refusal.Earlier, p.short = &p.To, refusal
		}
	}
	return plans
}

// nearest returns the last end of a range before a target, and the first beginning after it.
func (list Catalog) nearest(t Target) (earlier, later *Point) {
	precedes := func(p, q Point) bool {
		if t.Index > 0 {
			return p.compare(q) < 0
		}
		return p.Time.Before(q.Time)
	}
	for _, c := range list {
		for _, r := range c.Ranges {
			if t.before(r.From) {
				if later == nil || precedes(r.From, *later) {
					later = &r.From
				}
			} else if (t.after(r.To) || t == Target{}) && (earlier == nil || precedes(*earlier, r.To)) {
				earlier = &r.To
			}
		}
	}
	return earlier, later
}

// refuse explains why no range has a target.
func (list Catalog) refuse(t Target) *Refusal {
	r := &Refusal{Target: t, Cause: errors.New("it is outside the archive")}
	r.Earlier, r.Later = list.nearest(t)
	for _, c := range slices.Backward(list) {
		if len(c.Problems) > 0 && c.covers(t) {
			r.Cause = errors.New(strings.Join(c.Problems[max(0, len(c.Problems)-3):], "; "))
			return r
		}
	}
	switch {
	case t == Target{}:
		r.Cause = errors.New("the last log objects are out of order")
	case r.Earlier != nil && r.Later != nil:
		r.Cause = errors.New("it is in a gap of the archive")
	case t.Index > 0: // probably meant as a time, so the nearest point would be a wrong one
		r.Cause = fmt.Errorf("%w; a number is a log index, and a time is written as %s or @UNIX_SECONDS; "+
			"warren archive list shows the indexes and times", r.Cause, list[len(list)-1].first.Time.Format(shownTime))
		r.Earlier, r.Later = nil, nil
	}
	return r
}
