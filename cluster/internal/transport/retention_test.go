package transport

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// The log after a sent snapshot is retained until the follower catches up, the term changes or the
// lease times out.
func TestRetentionLeaseExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f retentionLeases
		kept := map[string]bool{}
		keep := func(id raft.ServerID, name string) {
			kept[name] = true
			f.add(id, 7, 3, time.Second, func() { kept[name] = false })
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
		f.expire(7, 8, 4)
		expect("after a caught up", "second")
		keep("b", "third")
		expect("after a second snapshot for b", "third")
		f.expire(7, 8, 4)
		expect("without progress from b", "third")
		<-time.After(minRetention + time.Second)
		f.expire(7, 8, 4)
		expect("after b timed out")
		keep("a", "fourth")
		f.expire(8, 1<<60, 4)
		expect("after a term change")
		keep("a", "fifth")
		f.expire(7, 8, 5)
		expect("after the log was compacted")
	})
}
