package cowlist

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// TestListMatchesModel compares a List with a plain set and checks that views never change.
func TestListMatchesModel(t *testing.T) {
	type element struct{ number, row int }
	content := func(v View[element]) (all []int) {
		for x := range v.All {
			all = append(all, x.number)
		}
		slices.Sort(all)
		return all
	}
	rapid.Check(t, func(t *rapid.T) {
		var r List[element]
		var live []*element
		var views []View[element]
		var wants [][]int
		next := 0
		for range rapid.IntRange(1, 12).Draw(t, "steps") {
			for range rapid.IntRange(0, 400).Draw(t, "add") {
				next++
				x := &element{number: next}
				x.row = r.Add(x)
				live = append(live, x)
			}
			for range rapid.IntRange(0, min(len(live), 400)).Draw(t, "remove") {
				i := (next * 7919) % len(live)
				x := live[i]
				live = slices.Delete(live, i, i+1)
				if moved := r.Remove(x.row); moved != nil {
					moved.row = x.row
				}
				next++
			}
			var want []int
			for _, x := range live {
				want = append(want, x.number)
			}
			slices.Sort(want)
			views, wants = append(views, r.View()), append(wants, want)
		}
		for i := range views {
			if got := content(views[i]); !slices.Equal(got, wants[i]) {
				t.Fatalf("view %d has %v, want %v", i, got, wants[i])
			}
		}
	})
}
