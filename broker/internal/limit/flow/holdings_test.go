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
			l.describe(FullMemory, 0, w)
			got := l.describe(FullMemory, 0, w)
			if !strings.Contains(got, step.want) || (got == "") != (step.want == "") || WithoutHolding(got) != "" || calls != n+1 {
				t.Errorf("step %d: got %q after %d listings, want %q", n, got, calls, step.want)
			}
			time.Sleep(holdingsInterval)
		}
	})
}

func TestDiskAlarmWeighsAllVhostsTogether(t *testing.T) {
	for missing, want := range map[uint64]string{5 << 20: `vhost "a" (3.0 MiB)`, 5<<20 + 1: "other files"} {
		l := largestHolding{list: func(Cause) []Holding {
			return []Holding{{Vhost: "a", Bytes: 3 << 20}, {Vhost: "b", Bytes: 2 << 20}}
		}}
		got := l.describe(FullDisk, missing, &Watermarks{})
		if !strings.Contains(got, want) || WithoutHolding(got) != "" {
			t.Errorf("%d bytes missing: got %q, want %q", missing, got, want)
		}
	}
}
