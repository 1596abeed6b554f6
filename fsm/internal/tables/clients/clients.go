// Package clients holds what a new leader needs to know of the sessions that their clients resume
// themselves: how to recognize each client, and from which queues it may hold deliveries (rule 33).
// The caller synchronizes access.
package clients

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/command"
)

// Table holds the records of all such sessions. The zero value is empty.
type Table struct {
	bySession map[command.Session]*record
	sum       uint64
}

type record struct {
	verifier []byte
	sources  map[uint64]command.Source // by queue; their slices are never modified
	sum      uint64
}

// Sum returns the table's part of the state hash, which is 0 if it is empty.
func (t *Table) Sum() uint64 { return t.sum }

// Has reports whether a session has a record.
func (t *Table) Has(id command.Session) bool { return t.bySession[id] != nil }

// Apply changes a record, and creates it if there is none. It does not retain c.
func (t *Table) Apply(c *command.RecordClient) {
	seed := digest.Mix(digest.Mix(digest.SeedClient, c.Session.Term), c.Session.Number)
	r := t.bySession[c.Session]
	if r == nil {
		if t.bySession == nil {
			t.bySession = map[command.Session]*record{}
		}
		r = &record{verifier: bytes.Clone(c.Verifier), sources: map[uint64]command.Source{},
			sum: digest.Bytes(seed, c.Verifier)}
		t.bySession[c.Session] = r
	} else {
		t.sum -= r.sum
	}
	for _, s := range c.Put {
		r.remove(seed, s.Queue)
		s.Key, s.Kept = bytes.Clone(s.Key), slices.Clone(s.Kept)
		r.sources[s.Queue] = s
		r.sum += digestOf(seed, &s)
	}
	for _, queue := range c.Delete {
		r.remove(seed, queue)
	}
	t.sum += r.sum
}

func (r *record) remove(seed, queue uint64) {
	if s, ok := r.sources[queue]; ok {
		delete(r.sources, queue)
		r.sum -= digestOf(seed, &s)
	}
}

func digestOf(seed uint64, s *command.Source) uint64 {
	h := digest.Bytes(digest.Mix(seed, s.Queue), s.Key)
	h = digest.Bools(digest.Mix(digest.Mix(h, s.Fence), s.Order), s.Exclusive)
	for _, k := range s.Kept {
		h = digest.Mix(digest.Mix(h, k.Sequence), uint64(k.Requeues))
	}
	return h
}

// Remove removes a session's record, if it has one.
func (t *Table) Remove(id command.Session) {
	if r := t.bySession[id]; r != nil {
		delete(t.bySession, id)
		t.sum -= r.sum
	}
}

// View holds the command that creates each record. Its byte slices and kept deliveries must not be
// modified.
type View []command.RecordClient

// View returns the records in no particular order.
func (t *Table) View() View {
	v := make(View, 0, len(t.bySession))
	for id, r := range t.bySession {
		v = append(v, command.RecordClient{Session: id, Verifier: r.verifier, Put: slices.Collect(maps.Values(r.sources))})
	}
	return v
}

// Sorted returns a copy that is ordered by session, and each record's sources by queue.
func (v View) Sorted() View {
	v = slices.Clone(v)
	slices.SortFunc(v, func(a, b command.RecordClient) int {
		return cmp.Or(cmp.Compare(a.Session.Term, b.Session.Term), cmp.Compare(a.Session.Number, b.Session.Number))
	})
	for i := range v {
		v[i].Put = slices.SortedFunc(slices.Values(v[i].Put), func(a, b command.Source) int {
			return cmp.Compare(a.Queue, b.Queue)
		})
	}
	return v
}
