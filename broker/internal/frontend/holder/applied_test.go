package holder

import "testing"

func TestCatchingUpKeepsTheLeadersAppliedIndex(t *testing.T) {
	var h Holder
	h.NoteApplied(1000)
	h.NoteApplied(10)
	if got := h.applied.Load(); got != 1000 {
		t.Errorf("got index %d, want 1000", got)
	}
}
