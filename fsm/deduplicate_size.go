package fsm

// bySize puts the window with the most values first. Ties go to the newest exchange or queue.
type bySize struct{ *dedupWindow }

func (a bySize) Before(b bySize) bool {
	return a.count() > b.count() || a.count() == b.count() && a.number > b.number
}

func (a bySize) SetPosition(position int) { a.inBySize = position }

// largestWindow returns the deduplication window with the most values. There must be a value.
func (s *state) largestWindow() *dedupWindow {
	if len(s.windowsBySize) == 0 {
		for _, w := range s.windows {
			if w.count() > 0 {
				s.windowsBySize.Push(bySize{w})
			}
		}
	}
	return s.windowsBySize[0].dedupWindow
}

// windowResized updates s.windowsBySize after w has changed to the given number of values.
func (s *state) windowResized(w *dedupWindow, values uint64) {
	switch h := &s.windowsBySize; {
	case len(*h) == 0:
	case s.dedupEntries < s.dedupLimit/2:
		for len(*h) > 0 {
			h.Remove(len(*h))
		}
	case w.inBySize == 0:
		if values > 0 {
			h.Push(bySize{w})
		}
	case values == 0:
		h.Remove(w.inBySize)
	default:
		h.Fix(w.inBySize)
	}
}
