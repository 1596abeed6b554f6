package cowlist

import "slices"

// blockSize is the number of elements that share one copy-on-write block.
const blockSize = 256

// List is an unordered copy-on-write list of pointers. The zero value is an empty list. It is not
// safe for concurrent use.
type List[T any] struct {
	blocks []*block[T]
	count  int
	epoch  uint64 // number of views taken so far
}

type block[T any] struct {
	epoch uint64
	items [blockSize]*T
}

func (l *List[T]) writable(index int) *block[T] {
	p := l.blocks[index]
	if p.epoch != l.epoch {
		copied := *p
		copied.epoch = l.epoch
		p, l.blocks[index] = &copied, &copied
	}
	return p
}

// Len returns the number of elements.
func (l *List[T]) Len() int { return l.count }

// Epoch returns the number of views taken. An element stored in an earlier epoch may be shared with
// a view and must not be modified in place.
func (l *List[T]) Epoch() uint64 { return l.epoch }

// Set replaces the element at an index.
func (l *List[T]) Set(at int, x *T) { l.writable(at / blockSize).items[at%blockSize] = x }

// Add appends x and returns its index.
func (l *List[T]) Add(x *T) int {
	if l.count == len(l.blocks)*blockSize {
		l.blocks = append(l.blocks, &block[T]{epoch: l.epoch})
	}
	l.Set(l.count, x)
	l.count++
	return l.count - 1
}

// Remove removes the element at an index by moving the last element into its place. It returns the
// moved element, or nil if the removed element was the last.
func (l *List[T]) Remove(at int) (moved *T) {
	l.count--
	if last := l.blocks[l.count/blockSize].items[l.count%blockSize]; at != l.count {
		moved = last
		l.Set(at, last)
	}
	if l.count%blockSize == 0 {
		l.blocks[len(l.blocks)-1] = nil
		l.blocks = l.blocks[:len(l.blocks)-1]
	} else {
		l.Set(l.count, nil)
	}
	return moved
}

// View is a point-in-time view of a List. Any goroutine may read it without a lock.
type View[T any] struct {
	blocks []*block[T]
	count  int
}

// View returns a point-in-time view of the list. It copies only one pointer per block of elements.
func (l *List[T]) View() View[T] {
	l.epoch++
	return View[T]{slices.Clone(l.blocks), l.count}
}

// Len returns the number of elements.
func (v View[T]) Len() int { return v.count }

// All yields the elements in index order.
func (v View[T]) All(yield func(*T) bool) {
	for i := range v.count {
		if !yield(v.blocks[i/blockSize].items[i%blockSize]) {
			return
		}
	}
}
