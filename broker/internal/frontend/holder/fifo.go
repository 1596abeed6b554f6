package holder

// fifo is a queue whose elements keep their position for as long as they are in it.
type fifo[T any] struct {
	items []T
	skip  int    // index in items of the first element
	head  uint64 // position of the first element
}

func (f *fifo[T]) len() int { return len(f.items) - f.skip }

// tail returns the position of the next element.
func (f *fifo[T]) tail() uint64 { return f.head + uint64(f.len()) }

// at returns the element at a position, or nil. The pointer is valid until the next push.
func (f *fifo[T]) at(position uint64) *T {
	if position < f.head || position >= f.tail() {
		return nil
	}
	return &f.items[f.skip+int(position-f.head)]
}

// push appends a zero element and returns it.
func (f *fifo[T]) push() *T {
	if n := f.len(); len(f.items) == cap(f.items) && f.skip > n {
		copy(f.items, f.items[f.skip:])
		clear(f.items[f.skip:])
		f.items, f.skip = f.items[:n], 0
	}
	var zero T
	f.items = append(f.items, zero)
	return &f.items[len(f.items)-1]
}

// pop removes the first n elements.
func (f *fifo[T]) pop(n int) {
	clear(f.items[f.skip : f.skip+n])
	f.skip += n
	f.head += uint64(n)
	if f.len() == 0 {
		f.items, f.skip = f.items[:0], 0
	}
}

// trim frees the memory of an empty queue.
func (f *fifo[T]) trim() {
	if f.len() == 0 {
		f.items = nil
	}
}
