package fsm

import "slices"

const blockSize = 256

// List is an unordered copy-on-write list of pointers. The zero value is an empty list. It is not
// safe for concurrent use.
type List[T any] struct {
	blocks []*block[T]
	count  int
	epoch  uint64 // incremented by each View
}

type block[T any] struct {
	epoch uint64
	items [blockSize]*T
}

func (r *List[T]) writable(part int) *block[T] {
	p := r.blocks[part]
	if p.epoch != r.epoch {
		copied := *p
		copied.epoch = r.epoch
		p, r.blocks[part] = &copied, &copied
	}
	return p
}

func (r *List[T]) Set(at int, x *T) { r.writable(at / blockSize).items[at%blockSize] = x }

// Add appends x and returns its index.
func (r *List[T]) Add(x *T) int {
	if r.count == len(r.blocks)*blockSize {
		r.blocks = append(r.blocks, &block[T]{epoch: r.epoch})
	}
	r.Set(r.count, x)
	r.count++
	return r.count - 1
}

// Remove removes the element at an index by moving the last element into its place. It returns the
// moved element, or nil if the removed element was the last.
func (r *List[T]) Remove(at int) (moved *T) {
	r.count--
	if last := r.blocks[r.count/blockSize].items[r.count%blockSize]; at != r.count {
		moved = last
		r.Set(at, last)
	}
	if r.count%blockSize == 0 {
		r.blocks[len(r.blocks)-1] = nil
		r.blocks = r.blocks[:len(r.blocks)-1]
	} else {
		r.Set(r.count, nil)
	}
	return moved
}

// View is a point-in-time view of a List. Any goroutine may read it without a lock.
type View[T any] struct {
	blocks []*block[T]
	count  int
}

func (r *List[T]) View() View[T] {
	r.epoch++
	return View[T]{slices.Clone(r.blocks), r.count}
}

func (v View[T]) All(yield func(*T) bool) {
	for i := range v.count {
		if !yield(v.blocks[i/blockSize].items[i%blockSize]) {
			return
		}
	}
}
