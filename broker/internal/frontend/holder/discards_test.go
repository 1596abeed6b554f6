package holder

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm"
)

func TestDiscardsAreBoundedWithoutALeader(t *testing.T) {
	s, long := &Session{holder: &Holder{}}, strings.Repeat("x", 1<<20)
	for _, c := range []struct{ head, op, want uint64 }{{1, 1, maxDiscards + 1}, {1, 2, 1}, {2, 3, maxDiscards + 1}} {
		for range 100 {
			ReportDiscard(s, fsm.MessageRefused, long, long, long)
		}
		list := s.discards.take(c.head, c.op)
		if uint64(len(list)) != c.want || list[c.want-1].Reason != tooManyDiscards.Reason ||
			len(list[0].Reason+strings.Join(list[0].Address, "")) > 1<<10 {
			t.Errorf("%+v: got %d reports", c, len(list))
		}
	}
}
