package logstore

import (
	"hash/crc32"
	"math/rand/v2"
	"testing"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// closedLog returns a log of two groups in one segment, the segment's name and its size in bits.
func closedLog(t *testing.T) (mem *vfs.Mem, name string, bits int64) {
	mem = vfs.NewMem()
	s := open(t, smallOptions(mem))
	store(t, s, entries(1, 2, 21))
	store(t, s, entries(3, 3, 40))
	defer s.Close()
	return mem, s.segments[0].file.Name(), 8 * s.segments[0].end
}

func flip(t *testing.T, fs vfs.FS, name string, bits ...int64) {
	t.Helper()
	for _, bit := range bits {
		must(t, vfs.FlipBit(fs, name, bit))
	}
}

// bitsThatPassFor returns bits whose inversion changes a CRC-32C as that of the given bit does.
func bitsThatPassFor(bit int64) (bits []int64) {
	for i := range int64(32) {
		if uint32(crc32.Castagnoli)>>i&1 == 1 {
			bits = append(bits, bit+1+i)
		}
	}
	return bits
}

// locate flips bits in a copy of a log, and returns what FlippedBit finds.
func locate(t *testing.T, log *vfs.Mem, name string, bits ...int64) (int64, bool) {
	opt := smallOptions(log.Clone())
	opt.SnapshotIndex = 0
	flip(t, opt.FS, name, bits...)
	return wantCorruption(t, opt).FlippedBit(opt.FS)
}

func TestEveryFlippedBitIsLocated(t *testing.T) {
	log, name, bits := closedLog(t)
	for bit := range bits {
		if got, found := locate(t, log, name, bit); !found || got != bit {
			t.Fatalf("bit %d of %d: got %d, %t", bit, bits, got, found)
		}
	}
}

func TestTwoFlippedBitsAreNeverTakenForAnother(t *testing.T) {
	log, name, bits := closedLog(t)
	r := rand.New(rand.NewPCG(1, 1))
	for range 2000 {
		a := r.Int64N(bits - 100)
		b := a + 1 + r.Int64N(99)
		if got, found := locate(t, log, name, a, b); found && got != a {
			t.Fatalf("bits %d and %d: got %d", a, b, got)
		}
	}
}

func TestOtherCorruptionIsNotTakenForAFlippedBit(t *testing.T) {
	log, name, bits := closedLog(t)
	if got, found := locate(t, log, name, bitsThatPassFor(bits-200)...); found {
		t.Errorf("bit %d is taken to be flipped", got)
	}
}
