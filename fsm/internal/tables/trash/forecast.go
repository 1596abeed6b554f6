package trash

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
)

// Forecast predicts which new entries the bounds of the trash would leave. It shares no mutable data
// with its table.
type Forecast struct {
	table  Table // its entries have no parts
	memory map[uint64]uint64
}

// Forecast starts from the present entries. contents is as for Entry.Memory.
func (t *Table) Forecast(contents bool) *Forecast {
	f := &Forecast{table: Table{lastID: t.lastID}, memory: map[uint64]uint64{}}
	for _, e := range t.entries {
		f.table.insert(&Entry{Header: e.Header, Sizes: e.Sizes})
		f.memory[e.ID] = e.Memory(contents)
	}
	return f
}

// Add adds an entry whose messages use the given memory, in bytes, and returns its ID.
func (f *Forecast) Add(o Origin, sizes msgstore.Sizes, memory uint64) (id uint64) {
	f.table.lastID++
	e := &Entry{Header: Header{ID: f.table.lastID, Origin: o, Received: sizes.Count}, Sizes: sizes}
	f.memory[e.ID] = e.Memory(false) + holderBytes + memory
	f.table.insert(e)
	f.table.Close()
	return e.ID
}

// Kept returns the IDs of the entries that remain within bounds on their stored bytes and their memory.
func (f *Forecast) Kept(storedBytes, memory uint64) map[uint64]bool {
	used := func(e *Entry) uint64 { return f.memory[e.ID] }
	rest := slices.DeleteFunc(slices.Clone(f.table.entries), func(e *Entry) bool { return used(e) > memory })
	_, rest = Excess(rest, storedBytes, func(e *Entry) uint64 { return e.Sizes.Stored })
	_, rest = Excess(rest, memory, used)
	kept := map[uint64]bool{}
	for _, e := range rest {
		kept[e.ID] = true
	}
	return kept
}
