package policy

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/pattern"
	"github.com/warrenmq/warren/fsm/internal/base/table/tabletest"
	"github.com/warrenmq/warren/fsm/internal/command"
)

// An object's policies are updated from each change alone, and must equal those that a new match finds.
func TestChangesEqualMatchingAnew(t *testing.T) {
	r, all := rand.New(rand.NewPCG(1, 2)), NewTable(new(pattern.Cache))
	s, current := all.AddVhost(1, "/"), map[string]*Effective{"a": nil, "b": nil, "ab": nil}
	for step := range 2000 {
		c := &command.PutPolicy{Name: fmt.Sprint(r.IntN(4)), Operator: r.IntN(3) == 0, Pattern: []string{"", "^a", "b$"}[r.IntN(3)],
			ApplyTo: []string{"all", "exchanges"}[r.IntN(2)], Priority: r.Int64N(3), Definition: tabletest.Encode("max-length", int32(step))}
		if !c.Operator && r.IntN(2) == 0 {
			c.Definition = tabletest.Encode("max-unacked", int32(step+1))
		}
		level := uint16(feature.CombinedPolicies)
		if step < 500 {
			level--
		}
		before, after, result := s.CheckPut(c, level)
		if compiled, _ := all.patterns.Compile(c.Pattern); result.Code != command.OK || after.matches != compiled {
			t.Fatalf("%+v was refused or compiled again: %s", c, result.Message)
		}
		if before != nil && r.IntN(2) == 0 {
			after = nil
		}
		change := s.Replace(before, after)
		for name, g := range current {
			target := Target{Name: name, Kind: ToClassic}
			current[name] = change.After(g, 1, target)
			if err := all.Verify(); err != nil || current[name] != s.Match(target) {
				t.Fatalf("step %d: queue %s has %+v, want %+v; error %v", step, name, current[name], s.Match(target), err)
			}
		}
	}
}

func TestMatchListHoldsEveryClass(t *testing.T) {
	for _, sizes := range [][classes]int{{2, 0, 2}, {2, 2, 2}, {0, 600, 0}, {600, 0, 2}, {600, 600, 600}} {
		var l lists
		var last selection
		for class, n := range sizes {
			for i := range n {
				last[class] = &Policy{name: fmt.Sprintf("%04d", i)}
				l[class].insert(last[class])
			}
		}
		unlisted := selection{new(Policy)}
		packed := l.pack([]objectMatch{{9, last}, {3, selection{}}})
		for number, want := range map[uint64]selection{3: {}, 5: unlisted, 9: last, 10: unlisted} {
			if got := l.lookup(packed, number, unlisted); got != want {
				t.Errorf("lists of %v, object %d: got %v, want %v", sizes, number, got, want)
			}
		}
	}
}

func TestImageNamesOnlyExistingUserPoliciesAsCombinable(t *testing.T) {
	all := NewTable(new(pattern.Cache))
	all.AddVhost(1, "/")
	operator := Images{{Vhost: 1, Operator: true, Name: "p", ApplyTo: "all", Definition: tabletest.Encode("max-length", int32(1))}}
	if err := all.Load(operator, nil, CombinableImages{{Vhost: 1, Policy: "p"}}, feature.CombinedPolicies); err == nil {
		t.Error("the image was loaded")
	}
}
