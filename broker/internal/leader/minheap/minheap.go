// Package minheap keeps a slice as a binary heap, with its least element at index 0. It arranges
// elements exactly as container/heap does, but does not allocate to pass them.
package minheap

// Order describes the heaps of one element type.
type Order[T any] struct {
	Less   func(a, b T) bool
	Placed func(x T, index int) // reports each new position of an element; may be nil
}

// Init makes h a heap.
func (o Order[T]) Init(h []T) {
	for i := len(h)/2 - 1; i >= 0; i-- {
		o.down(h, i, h[i])
	}
}

// Push adds an element.
func (o Order[T]) Push(h *[]T, x T) {
	*h = append(*h, x)
	o.Fix(*h, len(*h)-1)
}

// Pop removes and returns the least element.
func (o Order[T]) Pop(h *[]T) T { return o.Remove(h, 0) }

// Remove removes and returns the element at index i. It does not compare that element.
func (o Order[T]) Remove(h *[]T, i int) T {
	s, last := *h, len(*h)-1
	x := s[i]
	s[i], s[last], *h = s[last], *new(T), s[:last]
	if i < last {
		o.Fix(*h, i)
	}
	return x
}

// Fix restores the order after the element at index i has changed.
func (o Order[T]) Fix(h []T, i int) {
	x := h[i]
	for ; i > 0 && o.Less(x, h[(i-1)/2]); i = (i - 1) / 2 {
		o.place(h, i, h[(i-1)/2])
	}
	o.down(h, i, x)
}

// down puts x at the vacant index i, or below it.
func (o Order[T]) down(h []T, i int, x T) {
	for child := 2*i + 1; child < len(h); i, child = child, 2*child+1 {
		if child+1 < len(h) && o.Less(h[child+1], h[child]) {
			child++
		}
		if !o.Less(h[child], x) {
			break
		}
		o.place(h, i, h[child])
	}
	o.place(h, i, x)
}

func (o Order[T]) place(h []T, i int, x T) {
	h[i] = x
	if o.Placed != nil {
		o.Placed(x, i)
	}
}
