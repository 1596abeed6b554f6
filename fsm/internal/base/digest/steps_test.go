package digest

import (
	"math/rand/v2"
	"testing"
)

// String hashes in one call, and stored hashes depend on the result.
func TestLargeBytesHashAsInOneCall(t *testing.T) {
	b := make([]byte, 2*step+7)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	for _, n := range []int{step, step + 1, len(b)} {
		if Bytes(1, b[:n]) != String(1, string(b[:n])) {
			t.Errorf("the hashes of %d bytes differ", n)
		}
	}
}
