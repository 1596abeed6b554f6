package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/protocol/native"
)

func TestStatusNamesFeatureLevelBlockers(t *testing.T) {
	upgraded := native.MemberStatus{ID: "n1", SupportedFeatureLevel: 1, MaxFeatureLevel: 1}
	for _, tc := range []struct {
		level uint16
		other native.MemberStatus
		want  string
	}{
		{1, upgraded, "feature level 1"},
		{0, upgraded, "feature level 0 of 1: about to rise"},
		{0, native.MemberStatus{ID: "n2"}, "feature level 0 of 1: n2 is not upgraded"},
		{0, native.MemberStatus{ID: "n2", State: native.StateUnreachable}, "feature level 0 of 1: n2 is unreachable"},
		{0, native.MemberStatus{ID: "n2", SupportedFeatureLevel: 1}, "feature level 0 of 1: n2 has --max-feature-level set"},
	} {
		status := native.ClusterStatus{FeatureLevel: tc.level, Members: []native.MemberStatus{upgraded, tc.other}}
		if got := describeFeatureLevel(status); got != tc.want {
			t.Errorf("got %q, want %q", got, tc.want)
		}
	}
}

func TestStatusWithoutALeaderNamesNodesThatAreTooOld(t *testing.T) {
	upgraded := native.ClusterStatus{NodeID: "n1", Term: 2, FeatureLevel: 1, Members: []native.MemberStatus{
		{ID: "n1", State: native.StateFollower, Version: "v2", SupportedFeatureLevel: 1},
		{ID: "n2", State: native.StateUnreachable, Version: "v2", SupportedFeatureLevel: 1},
		{ID: "n3", State: native.StateUnreachable, Version: "v2", SupportedFeatureLevel: 1},
	}}
	for _, term := range []uint64{1, 2, 3} {
		old := native.ClusterStatus{NodeID: "n3", Term: term, Members: []native.MemberStatus{
			{ID: "n1", State: native.StateUnreachable, Version: "v2"},
			{ID: "n2", State: native.StateUnreachable, Version: "v2"},
			{ID: "n3", State: native.StateFollower, Version: "v1"},
		}}
		view := upgraded
		view.Members = slices.Clone(upgraded.Members)
		status := mergeStatuses([]native.ClusterStatus{view, {}, old})
		if advice := status.Advice(); status.FeatureLevel != 1 || !strings.Contains(advice, "upgrade n3,") {
			t.Errorf("old node in term %d: level %d, advice %q", term, status.FeatureLevel, advice)
		}
	}
}
