package fsm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
)

// assemble adds a body to a new upload in parts, and returns the result and the bytes allocated.
func assemble(body []byte, total, partBytes int) (u *upload, allocated uint64) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	u = &upload{total: uint64(total)}
	u.digest.Reset()
	for part := range slices.Chunk(body, partBytes) {
		u.add(part)
	}
	if len(body) == total {
		u.body()
	}
	runtime.ReadMemStats(&after)
	return u, after.TotalAlloc - before.TotalAlloc
}

func TestLargeBodyIsAssembledInPlace(t *testing.T) {
	body := make([]byte, 8<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(body)
	for _, partBytes := range []int{1000, 100_000, 1 << 20} {
		u, _ := assemble(body[:len(body)/2], len(body), partBytes)
		captured := slices.Clone(u.parts) // as a snapshot does
		u.add(body[len(body)/2:])
		if !bytes.Equal(u.body(), body) || !bytes.Equal(slices.Concat(captured...), body[:len(body)/2]) {
			t.Errorf("parts of %d bytes: the body or its captured half differs", partBytes)
		}
		if &u.body()[0] != &captured[0][0] {
			t.Errorf("parts of %d bytes: the body was copied", partBytes)
		}
	}
}

func TestDeclaredSizeAllocatesNothing(t *testing.T) {
	if _, allocated := assemble(make([]byte, 1<<20), MaxBody, 256<<10); allocated > MaxBody/8 {
		t.Errorf("%d bytes were allocated for the first MiB of a body", allocated)
	}
}

func BenchmarkUpload(b *testing.B) {
	for _, size := range []int{8 << 20, 80 << 20} {
		b.Run(fmt.Sprint(size>>20, "MiB"), func(b *testing.B) {
			body := make([]byte, size)
			b.SetBytes(int64(size))
			b.ReportAllocs()
			for b.Loop() {
				assemble(body, size, 256<<10)
			}
		})
	}
}
