package transport

import (
	"context"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestReadersShareRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &rateLimiter{bytesPerSecond: 1 << 20}
		began := time.Now()
		var reading sync.WaitGroup
		for range 2 {
			reading.Go(func() {
				n, err := io.Copy(io.Discard, r.reader(t.Context(), strings.NewReader(strings.Repeat("x", 4<<20))))
				if n != 4<<20 || err != nil {
					t.Error(n, err)
				}
			})
		}
		reading.Wait()
		if took := time.Since(began); took < 7900*time.Millisecond || took > 8*time.Second {
			t.Errorf("8 MiB at 1 MiB/s took %v, want about 8s", took)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := io.Copy(io.Discard, r.reader(ctx, strings.NewReader(strings.Repeat("x", 4<<20)))); err == nil || time.Since(began) > 9100*time.Millisecond {
			t.Errorf("got %v after %v, want the read to fail when its context ends", err, time.Since(began))
		}
	})
}
