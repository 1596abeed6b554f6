// Package streamname holds the numbers that streams keep under their clients' names: the last ID of each
// named publisher, and the offsets that consumers have stored. No name is evicted, because a forgotten
// publisher would store duplicates, and a forgotten consumer would skip or repeat messages.
package streamname

import (
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/keyed"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/rules/footprint"
	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
)

// Max is the number of names of each kind that a stream may have.
const Max = 65_536

const nameBytes = keyed.Memory + 1 // an index of keyed.Usage

// Row is a name with its number. Snapshots encode its fields, which therefore never change.
type Row struct {
	Stream  uint64
	Kind    command.StreamNameKind
	Name    string
	Value   uint64
	Updated int64 // Unix ms
}

// Table holds the names of all streams. The zero value is empty. The caller synchronizes access.
type Table struct {
	kinds [command.OffsetName + 1]keyed.Table[Row] // by stream, in place of a vhost
}

// Sum returns the table's contribution to the state hash, which is 0 if it is empty.
func (t *Table) Sum() uint64 { return t.kinds[0].Sum() + t.kinds[1].Sum() }

// Get returns a row, which must not be modified, or nil.
func (t *Table) Get(stream uint64, kind command.StreamNameKind, name string) *Row {
	return t.kinds[kind].Get(stream, name)
}

// Count returns the number of a stream's names of one kind.
func (t *Table) Count(stream uint64, kind command.StreamNameKind) int {
	return int(t.kinds[kind].Usage(stream)[keyed.Count])
}

// Put adds or replaces a row, regardless of Max, and reports whether it is new. It copies the name.
func (t *Table) Put(r Row) (added bool) {
	old := t.Get(r.Stream, r.Kind, r.Name)
	if old != nil {
		r.Name = old.Name
	} else {
		r.Name = strings.Clone(r.Name)
	}
	h := digest.String(digest.Mix(digest.Mix(digest.SeedStreamName, r.Stream), uint64(r.Kind)), r.Name)
	t.kinds[r.Kind].Set(r.Stream, &keyed.Row[Row]{Name: r.Name, Hash: digest.Mix(digest.Mix(h, r.Value), uint64(r.Updated)),
		Usage: keyed.Usage{keyed.Count: 1, nameBytes: uint64(len(r.Name))}, Value: r})
	return old == nil
}

// Delete removes a row, if it exists.
func (t *Table) Delete(stream uint64, kind command.StreamNameKind, name string) {
	t.kinds[kind].Delete(stream, name)
}

// DeleteStream removes the rows of a stream in constant time, and returns their size.
func (t *Table) DeleteStream(stream uint64) footprint.Size {
	var count, bytes uint64
	for kind := range t.kinds {
		usage := t.kinds[kind].Usage(stream)
		count, bytes = count+usage[keyed.Count], bytes+usage[nameBytes]
		t.kinds[kind].DeleteVhost(stream)
	}
	return footprint.StreamNames(int(count), int(bytes))
}

// View is a part of a Table at one point in time. Any goroutine may read it without a lock.
type View = keyed.View[Row]

// View captures the table without visiting its rows.
func (t *Table) View() View { return append(t.kinds[0].View(), t.kinds[1].View()...) }

// ViewOf is View for a stream's names of one kind, which it sorts.
func (t *Table) ViewOf(stream uint64, kind command.StreamNameKind) View {
	return View{t.kinds[kind].WithPrefix(stream, "")}
}

// Check reports the rows of an image that no commands could have produced.
func Check(rows []Row, report *imagecheck.Report) {
	counts := map[[2]uint64]int{}
	for _, r := range rows {
		key := [2]uint64{r.Stream, uint64(r.Kind)}
		counts[key]++
		report.Require(len(r.Name) <= command.MaxNameBytes && counts[key] <= Max, "name in a stream", r.Name, "is invalid")
	}
}
