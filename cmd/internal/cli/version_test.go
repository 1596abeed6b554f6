package cli

import (
	"runtime/debug"
	"testing"
)

func TestVersionIsTheModuleVersionOrTheCommit(t *testing.T) {
	const pseudo = "v0.0.0-20260102030405-0123456789ab+dirty"
	commit := debug.BuildSetting{Key: "vcs.revision", Value: "0123456789abcdef"}
	modified := debug.BuildSetting{Key: "vcs.modified", Value: "true"}
	for _, c := range []struct {
		module string
		vcs    []debug.BuildSetting
		want   string
	}{
		{"v1.2.3", nil, "v1.2.3"},
		{pseudo, []debug.BuildSetting{commit, modified}, pseudo},
		{"(devel)", []debug.BuildSetting{commit}, "devel-0123456789ab"},
		{"", []debug.BuildSetting{commit, modified}, "devel-0123456789ab-changed"},
		{"(devel)", nil, "devel"},
	} {
		if got := buildVersion(&debug.BuildInfo{Main: debug.Module{Version: c.module}, Settings: c.vcs}); got != c.want {
			t.Errorf("module %q, %v: got %q, want %q", c.module, c.vcs, got, c.want)
		}
	}
}
