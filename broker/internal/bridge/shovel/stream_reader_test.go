package shovel

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/format/spec"
)

func TestOnlySome404sMeanThatTheQueueIsGone(t *testing.T) {
	for text, want := range map[string]bool{
		"NOT_FOUND - no queue 'q' in vhost '/'":                                                 true,
		"NOT_FOUND - queue 'q' in vhost '/' process is stopped by supervisor":                   false,
		"NOT_FOUND - home node 'r@n' of durable queue 'q' in vhost '/' is down or inaccessible": false,
		"NOT_FOUND - queue 'NOT_FOUND - no queue ' in vhost '/' has crashed":                    false,
	} {
		if got := saysNoQueue(text); got != want {
			t.Errorf("%q: got %t", text, got)
		}
	}
}

// streamAt is a local stream with a given next offset.
type streamAt struct {
	source
	end uint64
}

func (s streamAt) inspect(string) (kind sourceKind, end, number uint64) { return isStream, s.end, 1 }

func TestCopyFromNextKeepsItsStartUntilItHasACursor(t *testing.T) {
	r := &streamReader{store: &positionStore{copies: true},
		from: &spec.Source{End: spec.End{Queue: "in"}, ConsumerArguments: withOffset(nil, "next")}}
	for _, end := range []uint64{3, 8} {
		r.resumeCopy(0, 0)
		if err := r.open(streamAt{end: end}, false); err != nil || *r.Next != 3 {
			t.Fatalf("with the stream at %d, the copy starts at %d (error %v), want 3", end, *r.Next, err)
		}
	}
}
