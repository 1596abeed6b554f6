package route

import (
	"math"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/fsm/internal/base/table/tabletest"
	"github.com/warrenmq/warren/fsm/internal/command"
)

type hashed struct{ at Positions }

func (b *hashed) Positions() *Positions { return &b.at }

func TestDistanceIsALogarithm(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		x := rapid.Uint32().Draw(t, "x")
		want := -math.Log2(1-float64(x)/(1<<32)) * (1 << 32)
		if got := distance(x); got < uint64(x) || math.Abs(float64(got)-want) > 2 {
			t.Fatalf("distance(%d) = %d, want %.1f", x, got, want)
		}
	})
}

func BenchmarkRouteHash(b *testing.B) {
	for _, n := range []int{4, 100, 5000} {
		b.Run(strconv.Itoa(n), func(b *testing.B) {
			h := NewHashIndex[*hashed](ConsistentHash, nil)
			for i := range n {
				h.Add(new(hashed), "1000000", Destination{Name: strconv.Itoa(i)})
			}
			for i := 0; b.Loop(); i++ {
				h.Choose(strconv.Itoa(i), nil, 0)
			}
		})
	}
}

// FuzzHashKey checks that any properties and weight lead to the only binding.
func FuzzHashKey(f *testing.F) {
	f.Add(tabletest.Properties(tabletest.Encode("h", int32(5)), 2), "10")
	f.Add([]byte{0x04, 0xc0, 1, 'c', 1, 'm', 0, 0, 0, 0, 0, 0, 0}, "-0")
	f.Fuzz(func(t *testing.T, message []byte, key string) {
		if weight, r := ParseWeight(key); (weight > 0) != (r.Code == command.OK) {
			t.Fatalf("key %q has weight %d and result %+v", key, weight, r)
		}
		header := "h"
		routers := []*HashIndex[*hashed]{{header: &header}}
		for _, property := range hashProperties {
			routers = append(routers, &HashIndex[*hashed]{property: property})
		}
		b := new(hashed)
		for _, h := range routers {
			h.Add(b, "", Destination{})
			if h.Choose(key, message, 0) != b {
				t.Fatalf("properties %q reach no binding", message)
			}
		}
	})
}
