package logstore

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// crashedLog returns a log of one segment after a power failure. Nothing proves that its last write,
// of entries 3 and 4 between the offsets from and to, was synced.
func crashedLog(t *testing.T) (mem *vfs.Mem, name string, from, to int64) {
	mem = vfs.NewMem()
	s := open(t, smallOptions(mem))
	seg := s.segments[0]
	store(t, s, entries(1, 2, 21))
	from = seg.end
	store(t, s, entries(3, 4, 40))
	mem.Crash(nil)
	return mem, seg.file.Name(), from, seg.end
}

func TestEveryFlippedBitOfTheLastWriteIsCorrected(t *testing.T) {
	log, name, from, to := crashedLog(t)
	for bit := 8 * from; bit < 8*to; bit++ {
		mem := log.Clone()
		flip(t, mem, name, bit)
		for _, want := range []LastWrite{{File: name, FlippedBit: bit}, {}} {
			s := open(t, smallOptions(mem))
			if got := contents(t, s); got != "1-4" || s.LastWrite() != want {
				t.Fatalf("bit %d: got log %s and %+v, want 1-4 and %+v", bit, got, s.LastWrite(), want)
			}
			mem.Crash(nil)
		}
	}
}

func TestDiscardedLastWriteIsReported(t *testing.T) {
	log, name, from, to := crashedLog(t)
	for what, bits := range map[string][]int64{
		"two bits of a record":   {8*to - 100, 8*to - 90},
		"a bit of each record":   {8*from + 700, 8*to - 90},
		"bits that pass for one": bitsThatPassFor(8*to - 200),
	} {
		mem := log.Clone()
		flip(t, mem, name, bits...)
		s := open(t, smallOptions(mem))
		if got := contents(t, s); got != "1-2" || s.LastWrite() != (LastWrite{File: name, Discarded: 3}) {
			t.Errorf("%s: got log %s and %+v", what, got, s.LastWrite())
		}
	}
}

// The fixtures are crashedLog, as written without and with payload checksums. Never regenerate them.
func TestStoredLogsOpen(t *testing.T) {
	const inLastEntry = 8 * 420
	for _, c := range []struct {
		fixture string
		bits    []int64
		want    string
	}{
		{"one-checksum", nil, "1-4"},
		{"one-checksum", bitsThatPassFor(inLastEntry), "1-2"},
		{"payload-checksum", nil, "1-4"},
		{"payload-checksum", []int64{inLastEntry}, "1-4"},
	} {
		opt := smallOptions(vfs.OS{})
		opt.Dir = t.TempDir()
		must(t, os.CopyFS(opt.Dir, os.DirFS(filepath.Join("testdata", c.fixture))))
		flip(t, opt.FS, filepath.Join(opt.Dir, segmentName(1)), c.bits...)
		if got := contents(t, open(t, opt)); got != c.want {
			t.Errorf("%s with %d flipped bits: got log %s, want %s", c.fixture, len(c.bits), got, c.want)
		}
	}
}

// FuzzLastWrite overwrites part of the last write. Open must keep it unchanged or discard it.
func FuzzLastWrite(f *testing.F) {
	f.Add([]byte{2}, uint8(100))
	f.Add(make([]byte, 64), uint8(40))
	f.Fuzz(func(t *testing.T, junk []byte, off uint8) {
		mem, _, from, _ := crashedLog(t)
		overwrite(t, mem, 1, from+int64(off), junk)
		if got := contents(t, open(t, smallOptions(mem))); got != "1-2" && got != "1-4" {
			t.Errorf("got log %s", got)
		}
	})
}
