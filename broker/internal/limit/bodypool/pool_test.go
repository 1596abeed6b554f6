package bodypool

import (
	"bytes"
	"testing"
)

func TestEachClassHasOneCapacityThatWastesLittle(t *testing.T) {
	var capacities [len(pools)]int
	for size := MinBytes + 1; size <= MaxBytes; size++ {
		class, capacity := classOf(size)
		if known := capacities[class]; capacity < size || capacity > size+size/4 || known != 0 && known != capacity {
			t.Fatalf("%d bytes get %d in class %d, which had %d", size, capacity, class, known)
		}
		capacities[class] = capacity
	}
}

func TestReturnedBufferIsPoisoned(t *testing.T) {
	b := append(Get(MinBytes+1), "body"...)
	Put(b)
	if n := bytes.Count(b[:cap(b)], []byte{poison}); n != cap(b) {
		t.Errorf("%d of %d bytes are poisoned", n, cap(b))
	}
}
