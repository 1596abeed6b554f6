package smallmap

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestMapBehavesLikeAGoMap(t *testing.T) {
	for keys := 1; keys <= 2*maxFew; keys++ {
		var m Map[int, int]
		want, random := map[int]int{}, rand.New(rand.NewPCG(uint64(keys), 0))
		for step := 1; step <= 200; step++ {
			key := random.IntN(keys)
			if random.IntN(3) == 0 {
				m.Delete(key)
				delete(want, key)
			} else {
				m.Set(key, step*keys+key)
				want[key] = step*keys + key
			}
			got := slices.Sorted(m.Values())
			if m.Get(key) != want[key] || m.Len() != len(want) || !slices.Equal(got, slices.Sorted(maps.Values(want))) {
				t.Fatalf("%d keys, step %d: got %+v, want %v", keys, step, m, want)
			}
		}
		for value := range m.Values() {
			m.Delete(value % keys)
		}
		if m.Len() != 0 {
			t.Errorf("%d keys: deleting in a loop left %d entries, want 0", keys, m.Len())
		}
	}
}
