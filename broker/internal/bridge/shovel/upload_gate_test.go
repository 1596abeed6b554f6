package shovel

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestMediumUploadsWaitForTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const body = 2 << 20
		var unwritten atomic.Uint64
		g := &uploadGate{unwritten: unwritten.Load, limit: body}
		done, began := g.wait(t.Context(), body), time.Now()
		time.AfterFunc(time.Second, func() { unwritten.Store(body); done() })
		time.AfterFunc(3*time.Second, func() { unwritten.Store(0) })
		g.wait(t.Context(), body)()
		if unwritten.Load() != 0 || time.Since(began) < time.Second || time.Since(began) >= maxDiskWait || g.inFlight.Load() != 0 {
			t.Errorf("the second upload began after %v, and %d bytes stay charged", time.Since(began), g.inFlight.Load())
		}
	})
}
