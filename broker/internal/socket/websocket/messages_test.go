package websocket

import (
	"slices"
	"testing"
)

func TestMarkedOutputMayBeSplitAnywhere(t *testing.T) {
	marked := append(Mark([]byte("a"), 0, 1, true), "bc"...)
	marked = Mark(marked, len(marked)-1, 0, false)
	for size := 1; size <= len(marked); size++ {
		var f framer
		var got []byte
		for piece := range slices.Chunk(marked, size) {
			got = f.appendFrames(got, piece)
		}
		want := "\x81\x02ab\x82\x01c"
		if (markBytes+1)%size == 0 {
			want = "\x01\x01a\x80\x01b\x82\x01c"
		}
		if string(got) != want {
			t.Errorf("writes of %d bytes: got %q, want %q", size, got, want)
		}
	}
}
