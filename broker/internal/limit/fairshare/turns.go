package fairshare

import (
	"context"
	"sync"
)

// Turns is a semaphore for each key. It holds only the keys that have a turn or wait for one. Safe
// for concurrent use.
type Turns struct {
	PerKey int // concurrent turns of one key; set before the first call

	mu   sync.Mutex
	keys map[string]keyTurns // guarded by mu
}

type keyTurns struct {
	taken   chan struct{} // has an item for each turn; never closed
	callers int           // that have a turn or wait for one
}

// Take waits for a turn, which the caller must Release. It takes a free turn even if ctx has ended.
func (t *Turns) Take(ctx context.Context, key string) error {
	if !Acquire(ctx, t.count(key, 1)) {
		t.count(key, -1)
		return ctx.Err()
	}
	return nil
}

// Release ends a turn.
func (t *Turns) Release(key string) { <-t.count(key, -1) }

func (t *Turns) count(key string, change int) chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.keys == nil {
		t.keys = map[string]keyTurns{}
	}
	k, ok := t.keys[key]
	if !ok {
		k.taken = make(chan struct{}, t.PerKey)
	}
	k.callers += change
	t.keys[key] = k
	if k.callers == 0 {
		delete(t.keys, key)
	}
	return k.taken
}

// Acquire sends to a semaphore, and reports whether it did. It fails only if the semaphore is full
// and ctx has ended.
func Acquire(ctx context.Context, semaphore chan<- struct{}) bool {
	select {
	case semaphore <- struct{}{}:
		return true
	default:
	}
	select {
	case semaphore <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}
