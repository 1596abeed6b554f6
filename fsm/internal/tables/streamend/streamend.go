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

// TTL is how long an end is remembered, in ms. Client libraries look for a dropped stream within
// seconds, and give up if it is missing.
const TTL = 60_000

// Max is the number of ends in a vhost. A further one replaces the oldest.
const Max = 4096

// Row is the end of a stream. Snapshots encode its fields, which therefore never change.
type Row struct {
	Vhost   uint64
	Name    string
	Next    uint64 // the first unused sequence
	Expires int64  // Unix ms
}

// Valid reports whether commands could have produced the row.
func (r Row) Valid() bool {
	return len(r.Name) <= command.MaxNameBytes && r.Next <= imagecheck.MaxCounter && r.Expires > 0
}

// Table holds the ends of all vhosts. The zero value is empty. The caller synchronizes access.
type Table struct{ rows keyed.Table[Row] }

// Sum returns the table's contribution to the state hash, which is 0 if it is empty.
func (t *Table) Sum() uint64 { return t.rows.Sum() }

// Get returns a row that has not expired.
func (t *Table) Get(vhost uint64, name string, now int64) (Row, bool) {
	if r := t.rows.Get(vhost, name); r != nil && r.Expires > now {
		return *r, true
	}
	return Row{}, false
}

// Put adds or replaces a row. It copies the name.
func (t *Table) Put(r Row) {
	t.rows.Delete(r.Vhost, r.Name)
	if t.rows.Usage(r.Vhost)[keyed.Count] >= Max {
		t.deleteOldest(r.Vhost, math.MaxInt64)
	}
	r.Name = strings.Clone(r.Name)
	h := digest.String(digest.Mix(digest.SeedStreamEnd, r.Vhost), r.Name)
	t.rows.Set(r.Vhost, &keyed.Row[Row]{Name: r.Name, Due: r.Expires, Hash: digest.Mix(digest.Mix(h, r.Next), uint64(r.Expires)),
		Usage: keyed.Usage{keyed.Count: 1}, Value: r})
}

// Expire deletes up to two of a vhost's expired rows. One call for each Put keeps them from piling up.
func (t *Table) Expire(vhost uint64, now int64) {
	t.deleteOldest(vhost, now)
	t.deleteOldest(vhost, now)
}

func (t *Table) deleteOldest(vhost uint64, expiredAt int64) {
	for r := range t.rows.Due(vhost, expiredAt, 1) {
		t.rows.Delete(vhost, r.Name)
		return
	}
}

// DeleteVhost removes the rows of a vhost in constant time.
func (t *Table) DeleteVhost(vhost uint64) { t.rows.DeleteVhost(vhost) }

// View is a Table at one point in time. Any goroutine may read it without a lock.
type View = keyed.View[Row]

// View captures the table without visiting its rows.
func (t *Table) View() View { return t.rows.View() }
