// Package streamend remembers where deleted streams ended, so that a new stream of the same name can
// continue their offsets. The stream protocol identifies a stream only by its name. A consumer of the
// deleted stream may therefore store an offset in the new one, or resume there, and would skip messages
// if the new stream used that offset again.
//
// The table is bounded, but forgets no offset. An evicted end raises a floor, at which all later streams
// of the vhost's group start. Starting too high is harmless, as after retention.
package streamend

import (
	"math"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/keyed"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
)

// Max is the number of ends in a group of vhosts. A further one evicts the oldest.
const Max = 4096

// groups is the number of groups among which vhosts are divided by name. Ends outlast their vhost, so a
// limit for each vhost would not bound the table.
const groups = 64

// Row is the end of a stream. Snapshots encode its fields, which therefore never change.
type Row struct {
	Vhost   string
	Name    string // "" for the floor of the vhost's group
	Next    uint64 // the first unused sequence
	Deleted int64  // Unix ms
}

// Valid reports whether commands could have produced the row.
func (r Row) Valid() bool {
	return max(len(r.Vhost), len(r.Name)) <= command.MaxNameBytes && r.Next <= imagecheck.MaxCounter && r.Deleted >= 0
}

// place returns the group and the key of a row.
func place(vhost, name string) (group uint64, key string) {
	if name != "" {
		key = strconv.Itoa(len(vhost)) + " " + vhost + name
	}
	return digest.String(digest.SeedStreamEnd, vhost) % groups, key
}

// Table holds the ends of all vhosts. The zero value is empty. The caller synchronizes access.
type Table struct{ rows keyed.Table[Row] }

// Sum returns the table's contribution to the state hash, which is 0 if it is empty.
func (t *Table) Sum() uint64 { return t.rows.Sum() }

// Take returns the lowest sequence at which a new stream may start, or 0 for any. It removes the end of
// that name, and reports whether there was one.
func (t *Table) Take(vhost, name string) (next uint64, found bool) {
	group, key := place(vhost, name)
	if floor := t.rows.Get(group, ""); floor != nil {
		next = floor.Next
	}
	r := t.rows.Get(group, key)
	if r == nil {
		return next, false
	}
	t.rows.Delete(group, key)
	return max(next, r.Next), true
}

// Put adds a row, or raises the one of that name. It copies the names.
func (t *Table) Put(r Row) {
	group, key := place(r.Vhost, r.Name)
	if old := t.rows.Get(group, key); old != nil {
		r.Next = max(r.Next, old.Next)
	}
	r.Vhost, r.Name = strings.Clone(r.Vhost), strings.Clone(r.Name)
	h := digest.String(digest.String(digest.SeedStreamEnd, r.Vhost), r.Name)
	row := &keyed.Row[Row]{Name: key, Hash: digest.Mix(digest.Mix(h, r.Next), uint64(r.Deleted)), Value: r}
	if r.Name != "" {
		row.Due, row.Usage[keyed.Count] = max(r.Deleted, 1), 1
	}
	t.rows.Set(group, row)
	if t.rows.Usage(group)[keyed.Count] > Max {
		t.evictOldest(group)
	}
}

func (t *Table) evictOldest(group uint64) {
	for oldest := range t.rows.Due(group, math.MaxInt64, 1) {
		t.rows.Delete(group, oldest.Name)
		t.Put(Row{Vhost: oldest.Value.Vhost, Next: oldest.Value.Next})
		return
	}
}

// View is a Table at one point in time. Any goroutine may read it without a lock.
type View = keyed.View[Row]

// View captures the table without visiting its rows.
func (t *Table) View() View { return t.rows.View() }
