package dispatch

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// ErrCursorInUse is returned by ChangeCursor for a cursor that has consumers.
var ErrCursorInUse = errors.New("the cursor has consumers")

// cursor is the leader's view of a replicated cursor. A reset or a deletion replaces it. Guarded by
// the dispatcher's mu, except for the atomic fields.
type cursor struct {
	name     string
	number   uint64          // see fsm.CursorInfo; 0 until the cursor is known to exist, and then fixed
	next     atomic.Uint64   // the highest position submitted, possibly not applied yet
	filter   atomic.Uint64   // fingerprint of the reader that was started last; 0 if none was
	readers  []*StreamReader // in joining order; only the first runs
	active   *StreamReader   // the reader that was started last
	leaving  int             // readers that have left, and whose sessions' commands may still move the cursor
	opening  int             // consumers that are waiting in JoinStream
	changing chan struct{}   // closed when a pending reset or deletion ends; nil if there is none
}

// activate starts the first reader, unless it is running or has to wait for one that has left.
func (c *cursor) activate() {
	if len(c.readers) == 0 {
		c.active = nil
	} else if c.leaving == 0 && c.active != c.readers[0] {
		c.active = c.readers[0]
		c.filter.Store(c.active.fingerprint)
		c.active.start()
	}
}

// raise moves next forward, and reports whether it did.
func (c *cursor) raise(next uint64) bool {
	for {
		before := c.next.Load()
		if next <= before {
			return false
		}
		if c.next.CompareAndSwap(before, next) {
			return true
		}
	}
}

// lockCursor takes mu and returns the named cursor, once no reset or deletion of it is pending.
// After an error, mu is not held.
func (d *Dispatcher) lockCursor(ctx context.Context, name string) (*cursor, error) {
	for {
		d.mu.Lock()
		c := d.cursorNamed(name)
		if c.changing == nil {
			return c, nil
		}
		d.mu.Unlock()
		select {
		case <-c.changing:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// cursorNamed returns a cursor, which it adds if necessary. The caller holds mu.
func (d *Dispatcher) cursorNamed(name string) *cursor {
	c := d.stream.cursors[name]
	if c == nil {
		c = &cursor{name: name}
		d.stream.cursors[name] = c
	}
	return c
}

// openCursor returns a cursor for a joining consumer, and creates it at the sequence start if it
// does not exist. Unless it fails, the caller must call finishOpening.
func (d *Dispatcher) openCursor(ctx context.Context, client *proposer.Queue, name string, start uint64) (*cursor, error) {
	c, err := d.lockCursor(ctx, name)
	if err != nil {
		return nil, err
	}
	c.opening++
	exists := d.loadCursor(c)
	d.mu.Unlock()
	if exists {
		return c, nil
	}
	if _, err = client.Call(ctx, fsm.PutCursor{Queue: d.queue.Number, Name: name, Next: start, IfMissing: true}); err == nil {
		d.mu.Lock()
		if !d.loadCursor(c) {
			err = ErrClosed
		}
		d.mu.Unlock()
	}
	if err != nil {
		d.finishOpening(c)
		return nil, err
	}
	return c, nil
}

// loadCursor reads a cursor from the replicated state and reports whether it exists. The caller
// holds mu.
func (d *Dispatcher) loadCursor(c *cursor) bool {
	info, exists := d.env.Machine.Cursor(d.queue.Number, c.name)
	if exists && c.number == 0 {
		c.number = info.Number
	}
	c.raise(info.Next)
	return exists
}

func (d *Dispatcher) finishOpening(c *cursor) {
	d.mu.Lock()
	defer d.mu.Unlock()
	c.opening--
	if c.opening == 0 && c.number == 0 {
		delete(d.stream.cursors, c.name)
	}
}

// resumeCursor returns the cursor of an earlier leadership's consumer, or nil if it was reset or
// deleted.
func (d *Dispatcher) resumeCursor(name string, number uint64) *cursor {
	d.mu.Lock()
	defer d.mu.Unlock()
	if info, _ := d.env.Machine.Cursor(d.queue.Number, name); info.Number != number {
		return nil
	}
	if c := d.cursorNamed(name); c.changing == nil && d.loadCursor(c) {
		return c
	}
	return nil
}

// isCurrent reports whether no reset or deletion of the cursor has begun. The caller holds mu.
func (c *cursor) isCurrent() bool { return c == nil || c.changing == nil }

// ChangeCursor applies a command that resets or deletes a stream's cursor, using the submission
// queue client. It fails with ErrCursorInUse while the cursor has consumers. New consumers wait for
// the result.
func (d *Dispatcher) ChangeCursor(ctx context.Context, client *proposer.Queue, name string,
	command fsm.Command) (fsm.Result, error) {
	c, err := d.lockCursor(ctx, name)
	if err != nil {
		return fsm.Result{}, err
	}
	if c.opening+len(c.readers) > 0 {
		d.mu.Unlock()
		return fsm.Result{}, ErrCursorInUse
	}
	c.changing = make(chan struct{})
	d.mu.Unlock()
	result := make(chan fsm.Result, 1)
	finish := func(r fsm.Result) {
		d.mu.Do(func() {
			delete(d.stream.cursors, name)
			close(c.changing)
			result <- r
		})
	}
	if err := client.Submit(ctx, true, proposer.NewSubmission(command, proposer.CompleterFunc(finish))); err != nil {
		finish(fsm.Result{})
		return fsm.Result{}, err
	}
	select {
	case r := <-result:
		return r, nil
	case <-ctx.Done():
		return fsm.Result{}, ctx.Err()
	}
}

// CursorConsumers returns the number of consumers of each cursor of a stream that has any.
func (d *Dispatcher) CursorConsumers() map[string]int {
	counts := map[string]int{}
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, c := range d.stream.cursors {
		if len(c.readers) > 0 {
			counts[name] = len(c.readers)
		}
	}
	return counts
}
