package traffic

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// How far back a History reaches, counted in recorded time.
const (
	TotalRetention = 24 * time.Hour
	QueueRetention = time.Hour
)

// Frequent leader changes make periods short. These limits then keep a History below 32 MiB.
const (
	maxPeriods       = 2 * int(TotalRetention/PeriodLength)
	maxKeptVhostRows = (int(TotalRetention/PeriodLength) + 2) * MaxVhostRows
	maxKeptQueueRows = (int(QueueRetention/PeriodLength) + 2) * MaxQueueRows
)

// History keeps the periods of successive leaders in memory. It uses no clock, so a wrong one removes
// nothing. The zero value is empty. Safe for concurrent use.
type History struct {
	mu      sync.Mutex
	periods []Period // oldest first
	version uint64   // the last one that Record assigned
}

// Record adds a period that this node has measured, and returns its ID. With the ID 0 it is a new
// one; otherwise it replaces its earlier version.
func (h *History) Record(p Period) (id uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.version++
	p.Version, p.ID = h.version, cmp.Or(p.ID, h.version)
	h.put(p)
	return p.ID
}

// Merge adds a period from another node, unless this one has the same or a later version.
func (h *History) Merge(p Period) {
	p.Vhosts.List, p.Queues.List = slices.Clone(p.Vhosts.List), slices.Clone(p.Queues.List) // no spare capacity
	h.mu.Lock()
	defer h.mu.Unlock()
	h.put(p)
}

func (h *History) put(p Period) {
	if p.Length <= 0 {
		return
	}
	i, found := slices.BinarySearchFunc(h.periods, p, func(a, b Period) int {
		return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.ID, b.ID))
	})
	if !found {
		h.periods = slices.Insert(h.periods, i, p)
	} else if p.Version > h.periods[i].Version {
		h.periods[i] = p
	}
	h.prune()
}

func (h *History) prune() {
	var later time.Duration
	var vhostRows, queueRows int
	for i := len(h.periods) - 1; i >= 0; i-- {
		p := &h.periods[i]
		vhostRows, queueRows = vhostRows+len(p.Vhosts.List), queueRows+len(p.Queues.List)
		if later >= TotalRetention || vhostRows > maxKeptVhostRows || len(h.periods)-i > maxPeriods {
			h.periods = slices.Delete(h.periods, 0, i+1)
			return
		}
		if later >= QueueRetention || queueRows > maxKeptQueueRows {
			p.Queues = Rows{Partial: true}
		}
		later += p.Length
	}
}

// Versions holds the highest Period.Version of each term.
type Versions map[uint64]uint64

// Versions describes what the history has.
func (h *History) Versions() Versions {
	h.mu.Lock()
	defer h.mu.Unlock()
	v := Versions{}
	for i := range h.periods {
		v[h.periods[i].Term] = h.periods[i].Version
	}
	return v
}

// After returns the periods that a history with the given versions lacks, oldest first.
func (h *History) After(v Versions) (periods []Period) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range h.periods {
		if p.Version > v[p.Term] {
			periods = append(periods, p)
		}
	}
	return periods
}

// Summaries returns the history of the Total, or the sum over some objects of the kind Vhost or Queue,
// oldest first. It has the periods that ended after from, and in which all of the objects are known.
func (h *History) Summaries(from, now time.Time, kind Kind, numbers ...uint64) []Summary {
	h.mu.Lock()
	periods := slices.Clone(h.periods)
	h.mu.Unlock()
	list := []Summary{}
	for i := range periods {
		p := &periods[i]
		if p.End <= from.UnixMilli() || p.End > now.Add(PeriodLength).UnixMilli() { // a clock was ahead
			continue
		}
		if s, known := p.summary(kind, numbers); known {
			list = append(list, s)
		}
	}
	slices.SortStableFunc(list, func(a, b Summary) int { return cmp.Compare(a.Timestamp, b.Timestamp) })
	return list
}

func (p *Period) summary(kind Kind, numbers []uint64) (s Summary, known bool) {
	s = Summary{Timestamp: p.End, Seconds: float32(p.Length.Round(time.Millisecond).Seconds())}
	rows := &p.Vhosts
	switch kind {
	case Total:
		p.add(&s, p.Total)
	case Queue:
		rows = &p.Queues
	}
	for _, number := range numbers {
		row, known := rows.find(number)
		if !known {
			return s, false
		}
		p.add(&s, row)
	}
	return s, true
}
