package mqttsession

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestSetAgreesWithAMap(t *testing.T) {
	random, set, model := rand.New(rand.NewPCG(1, 1)), Set(nil), map[uint64]bool{}
	for range 2000 {
		added, removed, old, before := 1+31*random.Uint64N(20), 1+31*random.Uint64N(20), set, set.List()
		set, model[added] = set.With([]uint64{added}, []uint64{removed}), true
		delete(model, removed)
		if !slices.Equal(set.List(), slices.Sorted(maps.Keys(model))) || set.Has(added) != model[added] || !set.valid(1024) ||
			!slices.Equal(old.List(), before) {
			t.Fatalf("got %v, want %v", set.List(), model)
		}
	}
}
