// Package receipt remembers the outcomes of the latest operations of resumable sessions, so that a
// new leader can tell their holders which ones took effect (rule 26).
//
// Receipts are not replicated state. Every node derives them from the log entries that it applies,
// and knows from which index on it has them all. The package starts no goroutine.
package receipt

import (
	"cmp"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/fsm"
)

const (
	// capacity bounds a Log at about 12 MiB. Consecutive publishes of a session with the same outcome
	// count once, and each command of a transaction counts once more.
	capacity = 256 << 10
	// pageSize is the weight at which a page is full. Receipts are forgotten a page at a time.
	pageSize = 1024
)

// Log holds recent receipts. The zero value is empty. Safe for concurrent use.
type Log struct {
	mu      sync.Mutex
	started bool
	from    uint64 // every receipt of the entries after this index is present
	last    uint64 // index of the last entry
	pages   []*page
	weight  int // of all pages
}

type page struct {
	records []record // ascending by index
	weight  int
}

// record is a link.Receipt in a form that needs no allocation for a successful publish.
type record struct {
	index         uint64
	session       fsm.Session
	first         uint64
	count, routed uint32
	full          *link.Receipt // nil for successful publishes
}

// Add records the operations of an applied entry.
func (l *Log) Add(a *fsm.Applied) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a.Replaced && a.Index > l.last { // a snapshot took the place of entries
		l.from, l.pages, l.weight = a.Index, nil, 0
	} else if !l.started {
		l.from = max(a.Index, 1) - 1
	}
	l.started, l.last = true, max(l.last, a.Index)
	for _, step := range a.Steps {
		var previous *record
		for i := range step.Count {
			r := &a.Results[step.Command+i]
			plain := r.Code == fsm.OK && r.Messages == 0 && r.Queue == 0 && r.Parts == nil
			if plain && previous != nil && previous.full == nil && previous.routed == r.Routed {
				previous.count++
				continue
			}
			next := record{index: a.Index, session: step.Session, first: step.First + uint64(i), count: 1, routed: r.Routed}
			if !plain {
				next.full = fullReceipt(next.first, r)
			}
			previous = l.append(next)
		}
	}
	for l.weight > capacity {
		oldest := l.pages[0]
		l.from, l.weight = oldest.records[len(oldest.records)-1].index, l.weight-oldest.weight
		l.pages = slices.Delete(l.pages, 0, 1)
	}
}

func fullReceipt(op uint64, r *fsm.Result) *link.Receipt {
	full := &link.Receipt{First: op, Count: 1, Outcome: link.OutcomeOf(r), Queue: r.Queue, Messages: r.Messages}
	for i := range r.Parts {
		full.Parts = append(full.Parts, link.OutcomeOf(&r.Parts[i]))
	}
	return full
}

// append adds a record and returns it. The caller holds mu.
func (l *Log) append(r record) *record {
	if len(l.pages) == 0 || l.pages[len(l.pages)-1].weight >= pageSize {
		l.pages = append(l.pages, &page{records: make([]record, 0, pageSize)})
	}
	p, weight := l.pages[len(l.pages)-1], 1
	if r.full != nil {
		const recordBytes = 48
		weight += 2 + len(r.full.Parts) + len(r.full.Outcome.Message)/recordBytes
	}
	p.records, p.weight, l.weight = append(p.records, r), p.weight+weight, l.weight+weight
	return &p.records[len(p.records)-1]
}

// Find returns each session's receipts from the entries after the given index, in order. A session
// is missing from the result if some of them may be forgotten.
func (l *Log) Find(after map[fsm.Session]uint64) map[fsm.Session][]link.Receipt {
	l.mu.Lock()
	defer l.mu.Unlock()
	found, earliest := map[fsm.Session][]link.Receipt{}, l.last
	for session, index := range after {
		if l.started && index >= l.from {
			found[session], earliest = nil, min(earliest, index)
		}
	}
	first, _ := slices.BinarySearchFunc(l.pages, earliest+1, func(p *page, index uint64) int {
		return cmp.Compare(p.records[len(p.records)-1].index, index)
	})
	for _, p := range l.pages[first:] {
		for _, r := range p.records {
			list, wanted := found[r.session]
			switch {
			case !wanted || r.index <= after[r.session]:
			case r.full != nil:
				found[r.session] = append(list, *r.full)
			default:
				found[r.session] = append(list, link.Receipt{First: r.first, Count: r.count, Outcome: link.Outcome{Routed: r.routed}})
			}
		}
	}
	return found
}
