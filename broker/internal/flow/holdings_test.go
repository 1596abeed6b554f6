package flow

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAlarmKeepsItsHoldingUntilAnotherIsClearlyLarger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a, b uint64
		calls := 0
		l := largestHolding{list: func(Cause) []Holding {
			calls++
			return []Holding{{Vhost: "a", Kind: "queues", Bytes: a}, {Vhost: "b\n", Kind: "bindings", Bytes: b}}
		}}
		w := &Watermarks{MaxMemory: 320}
		for n, step := range []struct {
			a, b uint64
			want string
		}{{100, 90, `queues of vhost "a"`}, {100, 120, `queues of vhost "a"`}, {100, 130, `bindings of vhost "b\n"`}, {1, 2, ""}} {
			a, b = step.a, step.b
			l.describe(FullMemory, w)
			got := l.describe(FullMemory, w)
			if !strings.Contains(got, step.want) || (got == "") != (step.want == "") || WithoutHolding(got) != "" || calls != n+1 {
				t.Errorf("step %d: got %q after %d listings, want %q", n, got, calls, step.want)
			}
			time.Sleep(holdingsInterval)
		}
	})
}
