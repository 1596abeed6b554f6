package keyed

import (
	"fmt"
	"slices"
	"testing"
)

func TestLimitsLeaveSomeForOtherVhosts(t *testing.T) {
	for alone, want := range map[bool][]int{true: {8000, 8, 8}, false: {7000, 500, 250}} {
		var table Table[int]
		got := make([]int, 3)
		for vhost := range uint64(3) {
			for ; table.Check(vhost, Usage{1}, []Limit{{Max: 8000}}, 0, alone && vhost == 0) == nil; got[vhost]++ {
				table.Set(vhost, &Row[int]{Name: fmt.Sprint(got[vhost]), Usage: Usage{1}})
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("first vhost alone %t: got %v, want %v", alone, got, want)
		}
	}
}

func TestViewsAndDueTimes(t *testing.T) {
	var table Table[string]
	put := func(name string, due int64) {
		table.Set(1, &Row[string]{Name: name, Due: due, Value: fmt.Sprint(name, due)})
	}
	put("b", 1)
	put("a", 3)
	view := table.View()
	put("b", 4)
	put("c", 2)
	put("d", 0)
	got := view.Values()
	for r := range table.Due(1, 3, 9) {
		got = append(got, r.Value)
	}
	if fmt.Sprint(got, table.NextDue(1), table.NextDue(2)) != "[a3 b1 c2 a3] 2 0" {
		t.Error(got, table.NextDue(1))
	}
}
