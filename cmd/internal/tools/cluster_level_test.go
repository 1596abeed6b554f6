package tools

import (
	"testing"

	"github.com/warrenmq/warren/protocol/native"
)

func TestStatusNamesWhatHoldsTheFeatureLevel(t *testing.T) {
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
