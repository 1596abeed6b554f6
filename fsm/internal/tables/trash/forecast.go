package trash

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
)

// Forecast predicts which new entries the bounds of the trash would leave. It shares no mutable data
// with its table.
type Forecast struct {
	entries []*Entry // without parts
	lastID  uint64
	memory  map[uint64]uint64 // by ID
}

// Forecast starts from the present entries. contents is as for Entry.Memory.
func (t *Table) Forecast(contents bool) *Forecast {
	f := &Forecast{lastID: t.lastID, memory: map[uint64]uint64{}}
	for _, e := range t.entries {
		f.entries = append(f.entries, &Entry{Header: e.Header, Sizes: e.Sizes})
		f.memory[e.ID] = e.Memory(contents)
	}
	return f
}

// Add adds an entry whose messages use the given memory, in bytes, and returns its ID.
func (f *Forecast) Add(o Origin, sizes msgstore.Sizes, memory uint64) (id uint64) {
	f.lastID++
	e := &Entry{Header: Header{ID: f.lastID, Origin: o, Received: sizes.Count}, Sizes: sizes}
	f.entries, f.memory[e.ID] = append(f.entries, e), e.Memory(false)+holderBytes+memory
	return e.ID
}

// Kept returns the IDs of the entries that remain at a feature level, within bounds on the stored bytes
// and the memory of all of them, and on the memory of each.
func (f *Forecast) Kept(level uint16, storedBytes, memory, entryMemory uint64) map[uint64]bool {
	used := func(e *Entry) uint64 { return f.memory[e.ID] }
	beyondCount := map[*Entry]bool{}
	for _, e := range tooMany(f.entries, level) {
		beyondCount[e] = true
	}
	rest := slices.DeleteFunc(slices.Clone(f.entries), func(e *Entry) bool {
		return beyondCount[e] || used(e) > min(memory, entryMemory)
	})
	_, rest = Excess(rest, storedBytes, func(e *Entry) uint64 { return e.Sizes.Stored })
	_, rest = Excess(rest, memory, used)
	kept := map[uint64]bool{}
	for _, e := range rest {
		kept[e.ID] = true
	}
	return kept
}
