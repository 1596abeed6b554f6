// Package heap is a binary heap whose items know their positions.
package heap

// Item is an element of a Heap.
type Item[T any] interface {
	// Before must be a total order, so that the first item does not depend on the heap's history.
	Before(other T) bool
	// SetPosition receives the item's index plus one, or 0 when the item is removed.
	SetPosition(position int)
}

// Heap has its first item at index 0. The children of index i are at 2i+1 and 2i+2.
type Heap[T Item[T]] []T

// Push adds an item.
func (h *Heap[T]) Push(x T) {
	*h = append(*h, x)
	h.Fix(len(*h))
}

// Remove removes the item at a position.
func (h *Heap[T]) Remove(position int) {
	items, last := *h, len(*h)-1
	items[position-1].SetPosition(0)
	items[position-1] = items[last]
	clear(items[last:])
	*h = items[:last]
	if position <= last {
		h.Fix(position)
	}
}

// Fix restores the order after the item at a position has changed.
func (h Heap[T]) Fix(position int) {
	i, x := position-1, h[position-1]
	for ; i > 0 && x.Before(h[(i-1)/2]); i = (i - 1) / 2 {
		h.set(i, h[(i-1)/2])
	}
	for child := 2*i + 1; child < len(h); i, child = child, 2*child+1 {
		if child+1 < len(h) && h[child+1].Before(h[child]) {
			child++
		}
		if !h[child].Before(x) {
			break
		}
		h.set(i, h[child])
	}
	h.set(i, x)
}

func (h Heap[T]) set(i int, x T) {
	h[i] = x
	x.SetPosition(i + 1)
}
