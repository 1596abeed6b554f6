package native

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A client reads a list page by page, in separate requests. The connection keeps the list between
// them, so that it is filtered and sorted only once, and no object is skipped or repeated.
const (
	maxListCursors = 4         // for each connection
	maxKeptRows    = 4_000_000 // for all connections; a filtered list holds a pointer for each row
	listCursorTTL  = 10 * time.Second
)

// listPosition identifies a list and the first row of a page.
type listPosition struct {
	kind, filter string
	next         int
}

// listCursor is a list that a client is reading.
type listCursor struct {
	listPosition
	rows       rows
	sameAccess func(context.Context) (bool, error) // see broker.Session.WatchAccess
}

// listCursors holds the cursors that wait for their next request. Safe for concurrent use.
type listCursors struct {
	keptRows *atomic.Int64 // in the waiting cursors of all connections

	mu      sync.Mutex
	waiting []*waitingCursor // oldest first
}

type waitingCursor struct {
	listCursor
	expiry *time.Timer
}

// put keeps a cursor for listCursorTTL, unless that would exceed maxKeptRows. At maxListCursors, it
// drops the oldest one.
func (l *listCursors) put(c listCursor) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting) == maxListCursors {
		l.remove(l.waiting[0])
	}
	if n := int64(c.rows.Len()); l.keptRows.Add(n) > max(maxKeptRows, n) { // a single list may be longer
		l.keptRows.Add(-n)
		return
	}
	w := &waitingCursor{listCursor: c}
	w.expiry = time.AfterFunc(listCursorTTL, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.remove(w)
	})
	l.waiting = append(l.waiting, w)
}

// take removes and returns the newest cursor at a position.
func (l *listCursors) take(at listPosition) (c listCursor, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, w := range slices.Backward(l.waiting) {
		if w.listPosition == at {
			l.remove(w)
			return w.listCursor, true
		}
	}
	return c, false
}

// clear drops all cursors.
func (l *listCursors) clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.waiting) > 0 {
		l.remove(l.waiting[0])
	}
}

// remove drops a cursor, unless that has happened. The caller holds mu.
func (l *listCursors) remove(w *waitingCursor) {
	if at := slices.Index(l.waiting, w); at >= 0 {
		w.expiry.Stop()
		l.waiting = slices.Delete(l.waiting, at, at+1)
		l.keptRows.Add(-int64(w.rows.Len()))
	}
}
