package store

import (
	"slices"
	"testing"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// A restart falls back to reading every record if it cannot use the index.
func TestIndexWithOptionalFieldsIsReadable(t *testing.T) {
	files := vfs.NewMem()
	d, _ := NewDir(files, "live")
	w, err := d.Create(1, 1)
	if err != nil {
		t.Fatal(err)
	}
	var want []Entry
	for i := range 100 {
		e, _ := w.Append(&Record{Sequence: uint64(i), Priority: uint8(i % 2), Came: int64(i % 3),
			Reference: Reference{Segment: uint32(i % 5)}})
		want = append(want, e)
	}
	f, _ := w.Finish()
	file, _ := vfs.Open(files, d.Path(1, 1))
	got, err := readBlocks(file, f, func(_ int64, what string) error { return &Damage{What: what} })
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("read %d of %d entries: %v", len(got), len(want), err)
	}
}

// An open handle would keep the file's disk space.
func TestFileRemovedDuringReadIsClosedAfterIt(t *testing.T) {
	d, _ := NewDir(vfs.NewMem(), "live")
	w, _ := d.Create(1, 1)
	_, _ = w.Finish()
	h, err := d.acquire(d.Path(1, 1))
	if err != nil {
		t.Fatal(err)
	}
	d.Remove(1, 1)
	_, during := h.file.Stat()
	d.release(h)
	if _, after := h.file.Stat(); during != nil || after == nil {
		t.Errorf("during the read: %v; after it: %v", during, after)
	}
}
