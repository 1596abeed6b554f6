package cluster

import (
	"context"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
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

// The log after a sent snapshot is retained until the follower catches up, the term changes or the
// lease times out.
func TestRetentionLeaseExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f retentionLeases
		kept := map[string]bool{}
		keep := func(id raft.ServerID, name string) {
			kept[name] = true
			f.add(id, 7, time.Second, func() { kept[name] = false })
		}
		expect := func(when string, names ...string) {
			t.Helper()
			for name, is := range kept {
				want := false
				for _, n := range names {
					want = want || n == name
				}
				if is != want {
					t.Errorf("%s: lease %s: unexpected held=%v", when, name, is)
				}
			}
		}
		keep("a", "first")
		keep("b", "second")
		f.recordProgress("a", 10)
		f.recordProgress("b", 5)
		f.recordProgress("c", 99)
		f.expire(7, 8)
		expect("after a caught up", "second")
		keep("b", "third")
		expect("after a second snapshot for b", "third")
		f.expire(7, 8)
		expect("without progress from b", "third")
		<-time.After(minRetention + time.Second)
		f.expire(7, 8)
		expect("after b timed out")
		keep("a", "fourth")
		f.expire(8, 1<<60)
		expect("after a term change")
	})
}
