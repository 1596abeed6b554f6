// Package logout remembers the console's sessions that were ended by a logout, until they expire. A
// full table refuses further logouts, because evicting one would make its session valid again.
package logout

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/command"
)

// The limits on logouts that have not expired.
const (
	MaxPerUser = 512
	Max        = 128 * MaxPerUser
)

// Row is one logout; see command.LogOut. Snapshots encode its fields, which therefore never change.
type Row struct {
	Session, User uint64
	Until         int64
}

// Table holds the logouts. The zero value is empty. The caller synchronizes access.
type Table struct {
	rows []Row // sorted by Session; shared with snapshots, so never modified
	sum  uint64
}

// Sum returns the table's contribution to the state hash, which is 0 if it is empty.
func (t *Table) Sum() uint64 { return t.sum }

// Rows returns all rows, which the caller must not modify.
func (t *Table) Rows() []Row { return t.rows }

func compare(r Row, session uint64) int { return cmp.Compare(r.Session, session) }

// Has reports whether a session was logged out.
func (t *Table) Has(session uint64) bool {
	_, found := slices.BinarySearchFunc(t.rows, session, compare)
	return found
}

// Add applies the command, and drops the rows that have expired.
func (t *Table) Add(c *command.LogOut) command.Result {
	if t.Has(c.Session) {
		return command.Result{}
	}
	rows, own := make([]Row, 0, len(t.rows)+1), 0
	for _, r := range t.rows {
		if r.Until <= c.Now {
			continue
		}
		rows = append(rows, r)
		if r.User == c.User {
			own++
		}
	}
	switch {
	case own >= MaxPerUser:
		return command.Invalid("the user has reached the limit of %d recent logouts", MaxPerUser)
	case len(rows) >= Max:
		return command.Invalid("the cluster has reached the limit of %d recent logouts", Max)
	}
	at, _ := slices.BinarySearchFunc(rows, c.Session, compare)
	t.set(slices.Insert(rows, at, Row{c.Session, c.User, c.Until}))
	return command.Result{}
}

// Load replaces the rows, and reports whether commands could have produced them.
func (t *Table) Load(rows []Row) (valid bool) {
	for i := 1; i < len(rows); i++ {
		if rows[i-1].Session >= rows[i].Session {
			return false
		}
	}
	t.set(rows)
	return len(rows) <= Max
}

func (t *Table) set(rows []Row) {
	t.rows, t.sum = rows, 0
	for _, r := range rows {
		t.sum += digest.Mix(digest.Mix(digest.Mix(digest.SeedLogout, r.Session), r.User), uint64(r.Until))
	}
}
