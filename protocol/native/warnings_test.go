package native

import (
	"slices"
	"testing"
)

func TestEqualWarningsShareALine(t *testing.T) {
	s := ClusterStatus{Members: []MemberStatus{{ID: "n1", Warning: "b"}, {ID: "n2"}, {ID: "n3", Warning: "a"},
		{ID: "n4", Warning: "b"}}}
	if got, want := s.Warnings(), []string{"n1, n4: b", "n3: a"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
