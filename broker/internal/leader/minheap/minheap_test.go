package minheap

import (
	"cmp"
	"math/rand/v2"
	"testing"
)

func TestElementsLeaveInOrder(t *testing.T) {
	h, index := rand.Perm(100), map[int]int{}
	o := Order[int]{Less: cmp.Less[int], Placed: func(x, i int) { index[x] = i }}
	o.Init(h)
	for x := range 50 {
		o.Push(&h, -x-1)
	}
	for _, x := range rand.Perm(50) {
		o.Remove(&h, index[-x-1])
	}
	for want := range 100 {
		if got := o.Pop(&h); got != want {
			t.Fatalf("got %d, want %d", got, want)
		}
	}
}
