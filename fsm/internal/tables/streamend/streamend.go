// Package streamend remembers where deleted streams ended, so that a new stream of the same name can
// continue their offsets. The stream protocol identifies a stream only by its name. A consumer of the
// deleted stream may therefore store an offset in the new one, or resume there, and would skip messages
// if the new stream used that offset again.
package streamend

import (
	"math"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/keyed"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
)

// Max is the number of ends in a vhost. A further one replaces the oldest.
const Max = 4096

// Row is the end of a stream. Snapshots encode its fields, which therefore never change.
type Row struct {
	Vhost   uint64
	Name    string
	Next    uint64 // the first unused sequence
	Deleted int64  // Unix ms
}

// Valid reports whether commands could have produced the row.
func (r Row) Valid() bool {
	return len(r.Name) <= command.MaxNameBytes && r.Next <= imagecheck.MaxCounter && r.Deleted >= 0
}

// Table holds the ends of all vhosts. The zero value is empty. The caller synchronizes access.
type Table struct{ rows keyed.Table[Row] }

// Sum returns the table's contribution to the state hash, which is 0 if it is empty.
func (t *Table) Sum() uint64 { return t.rows.Sum() }

// Take removes a row, and returns its Next.
func (t *Table) Take(vhost uint64, name string) (next uint64, ok bool) {
	r := t.rows.Get(vhost, name)
	if r == nil {
		return 0, false
	}
	next = r.Next
	t.rows.Delete(vhost, name)
	return next, true
}

// Put adds or replaces a row. It copies the name.
func (t *Table) Put(r Row) {
	t.rows.Delete(r.Vhost, r.Name)
	if t.rows.Usage(r.Vhost)[keyed.Count] >= Max {
		for oldest := range t.rows.Due(r.Vhost, math.MaxInt64, 1) {
			t.rows.Delete(r.Vhost, oldest.Name)
			break
		}
	}
	r.Name = strings.Clone(r.Name)
	h := digest.String(digest.Mix(digest.SeedStreamEnd, r.Vhost), r.Name)
	t.rows.Set(r.Vhost, &keyed.Row[Row]{Name: r.Name, Due: max(r.Deleted, 1), Hash: digest.Mix(digest.Mix(h, r.Next), uint64(r.Deleted)),
		Usage: keyed.Usage{keyed.Count: 1}, Value: r})
}

// DeleteVhost removes the rows of a vhost in constant time.
func (t *Table) DeleteVhost(vhost uint64) { t.rows.DeleteVhost(vhost) }

// View is a Table at one point in time. Any goroutine may read it without a lock.
type View = keyed.View[Row]

// View captures the table without visiting its rows.
func (t *Table) View() View { return t.rows.View() }
