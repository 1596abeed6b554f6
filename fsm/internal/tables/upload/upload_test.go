package upload

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/command"
)

// assemble adds a body to a new upload in parts.
func assemble(body []byte, total, partBytes int) *Upload {
	u := New()
	u.total = uint64(total)
	for part := range slices.Chunk(body, partBytes) {
		u.Add(part)
	}
	return u
}

func TestLargeBodyIsAssembledInPlace(t *testing.T) {
	body := make([]byte, 8<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(body)
	for _, partBytes := range []int{1000, 100_000, 1 << 20} {
		u := assemble(body[:len(body)/2], len(body), partBytes)
		captured := u.Parts() // as a snapshot does
		u.Add(body[len(body)/2:])
		if !bytes.Equal(u.Body(), body) || !bytes.Equal(slices.Concat(captured...), body[:len(body)/2]) {
			t.Errorf("parts of %d bytes: the body or its captured half differs", partBytes)
		}
		if &u.Body()[0] != &captured[0][0] {
			t.Errorf("parts of %d bytes: the body was copied", partBytes)
		}
	}
}

func TestDeclaredSizeAllocatesNothing(t *testing.T) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	assemble(make([]byte, 1<<20), command.MaxBody, 256<<10)
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > command.MaxBody/8 {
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
				assemble(body, size, 256<<10).Body()
			}
		})
	}
}
