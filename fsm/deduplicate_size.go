package fsm

import "container/heap"

// windowsBySize is a heap of the deduplication windows that have values, largest first. Ties go to
// the newest exchange or queue. It is empty while the windows are far from their total limit, so
// that publishes do not pay for it.
type windowsBySize []*dedupWindow

func (h windowsBySize) Len() int { return len(h) }

func (h windowsBySize) Less(i, j int) bool {
	a, b := h[i], h[j]
	return a.count() > b.count() || a.count() == b.count() && a.number > b.number
}

func (h windowsBySize) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].inBySize, h[j].inBySize = i+1, j+1
}

func (h *windowsBySize) Push(x any) {
	w := x.(*dedupWindow)
	*h = append(*h, w)
	w.inBySize = len(*h)
}

func (h *windowsBySize) Pop() any {
	last := len(*h) - 1
	(*h)[last].inBySize = 0
	(*h)[last], *h = nil, (*h)[:last]
	return nil
}

// largestWindow returns the deduplication window with the most values. There must be a value.
func (s *state) largestWindow() *dedupWindow {
	if len(s.windowsBySize) == 0 {
		for _, w := range s.windows {
			if w.count() > 0 {
				s.windowsBySize.Push(w)
			}
		}
		heap.Init(&s.windowsBySize)
	}
	return s.windowsBySize[0]
}

// windowResized updates s.windowsBySize after w has changed to the given number of values.
func (s *state) windowResized(w *dedupWindow, values uint64) {
	switch h := &s.windowsBySize; {
	case len(*h) == 0:
	case s.dedupEntries < s.dedupLimit/2:
		for len(*h) > 0 {
			h.Pop()
		}
	case w.inBySize == 0:
		if values > 0 {
			heap.Push(h, w)
		}
	case values == 0:
		heap.Remove(h, w.inBySize-1)
	default:
		heap.Fix(h, w.inBySize-1)
	}
}
