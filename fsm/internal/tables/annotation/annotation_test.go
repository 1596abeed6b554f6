package annotation

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
)

func TestTotalsAreLimited(t *testing.T) {
	const fitting = maxVhostBytes / MaxMessageBytes
	var all Table
	fields := make([]byte, MaxMessageBytes-entryBytes)
	put := func(vhost, sequence uint64, want string) {
		t.Helper()
		if err := all.Put(vhost, Key{vhost, sequence}, fields, 0); !strings.Contains(fmt.Sprint(err), want) {
			t.Fatalf("message %d of vhost %d: got %v, want %s", sequence, vhost, err, want)
		}
	}
	for vhost := range uint64(2) {
		for sequence := range uint64(fitting) {
			put(vhost, sequence, "<nil>")
		}
		put(vhost, fitting, "32 MiB per vhost")
	}
	put(2, 0, "64 MiB per cluster")
	view, sum := all.View(), all.Sum()
	put(0, 0, "<nil>")
	if all.Sum() != sum {
		t.Error("repeating a change altered the hash")
	}
	all.Remove(Key{0, 0})
	put(2, 0, "<nil>")
	if images := view.Images(); len(images) != 2*fitting || images[0].Sequence != 0 {
		t.Error("the view changed")
	}
}

func FuzzMergeAndApplyAreIdempotent(f *testing.F) {
	f.Add([]byte("\x20\x00\x00\x00\x00\x05\x03x-aV"), []byte("\x03x-bV\x03x-at\x01\x01hV"))
	f.Add([]byte{}, []byte("\x03x-aV\x09"))
	f.Fuzz(func(t *testing.T, properties, added []byte) {
		merged := Merge(nil, added, nil)
		if len(merged) > 0 && !Valid(merged) || !bytes.Equal(Merge(merged, added, nil), merged) {
			t.Fatalf("merging changes %q", merged)
		}
		if once := Apply(properties, merged); !bytes.Equal(Apply(once, merged), once) {
			t.Fatalf("applying changes %q", once)
		}
	})
}
