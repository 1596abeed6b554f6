package heap

import (
	"math/rand/v2"
	"testing"
)

type item struct{ key, position int }

func (a *item) Before(b *item) bool { return a.key < b.key }
func (a *item) SetPosition(p int)   { a.position = p }

func TestOrderAndPositions(t *testing.T) {
	var h Heap[*item]
	items, r := make([]item, 40), rand.New(rand.NewPCG(1, 2))
	for step := range 5000 {
		x := &items[r.IntN(len(items))]
		x.key = r.Int()
		switch {
		case x.position == 0:
			h.Push(x)
		case r.IntN(2) == 0:
			h.Fix(x.position)
		default:
			h.Remove(x.position)
		}
		for i, y := range h {
			if y.position != i+1 || y.Before(h[(i-1)/2]) {
				t.Fatalf("step %d: %+v is at index %d", step, *y, i)
			}
		}
	}
}
