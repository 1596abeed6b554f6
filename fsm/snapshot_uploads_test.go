package fsm

import (
	"io"
	"runtime"
	"testing"
)

// A snapshot copies unfinished uploads only once. Otherwise many clients in the middle of large
// messages would multiply the memory use on all nodes at the same time.
func TestSnapshotCopiesUploadsOnce(t *testing.T) {
	const parts, size = 64, 1 << 20
	m := New(Options{})
	for i := range uint64(parts) {
		mustApply(t, m, i+1, BodyPart{Session: Session{Term: 1, Number: 1}, Upload: 1, Offset: i * size, Total: parts * size, Bytes: make([]byte, size)})
	}
	s, err := m.takeSnapshot()
	must(t, err)
	defer s.release()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	must(t, s.Persist(io.Discard))
	runtime.ReadMemStats(&after)
	if took := after.TotalAlloc - before.TotalAlloc; took > parts*size*3/2 {
		t.Errorf("the snapshot allocated %d MiB for %d MiB of uploads", took>>20, parts*size>>20)
	}
}
