package native

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// unreadRows is a list that has only a length.
type unreadRows struct {
	rows
	n int
}

func (u unreadRows) Len() int { return u.n }

func TestConnectionsShareOneLimitOfKeptRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var keptRows atomic.Int64
		put := func(rows int, want bool) *listCursors {
			t.Helper()
			l := &listCursors{keptRows: &keptRows}
			l.put(listCursor{rows: unreadRows{n: rows}})
			l.mu.Lock()
			defer l.mu.Unlock()
			if kept := len(l.waiting) == 1; kept != want {
				t.Fatalf("keeping %d rows: got %v, want %v", rows, kept, want)
			}
			return l
		}
		first, second := put(maxKeptRows/2, true), put(maxKeptRows/2, true)
		put(1, false)
		first.take(listPosition{})
		second.clear()
		put(2*maxKeptRows, true)
		put(1, false)
		<-time.After(listCursorTTL + time.Second)
		if n := keptRows.Load(); n != 0 {
			t.Errorf("%d rows are still counted", n)
		}
	})
}
