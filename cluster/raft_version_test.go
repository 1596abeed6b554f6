package cluster

import (
	"log/slog"
	"os"
	"runtime/debug"
	"strings"
	"testing"
)

func TestTestedRaftVersionIsRequired(t *testing.T) {
	text, err := os.ReadFile("../go.mod")
	if err != nil || !strings.Contains(string(text), raftModule+" "+testedRaftVersion+"\n") {
		t.Errorf("testedRaftVersion is not the version in go.mod (%v)", err)
	}
}

func TestUntestedRaftIsReported(t *testing.T) {
	tested := debug.Module{Path: raftModule, Version: testedRaftVersion}
	for linked, warns := range map[debug.Module]bool{
		tested: false,
		{Path: raftModule + "-boltdb/v2", Version: "v2.3.0"}:                                    false,
		{Path: raftModule, Version: "v1.99.0"}:                                                  true,
		{Path: raftModule, Version: "v1.99.0", Replace: &tested}:                                false,
		{Path: raftModule, Version: testedRaftVersion, Replace: &debug.Module{Path: "../fork"}}: true,
	} {
		var log strings.Builder
		warnOfUntestedRaft(slog.New(slog.NewTextHandler(&log, nil)), []*debug.Module{&linked})
		if strings.Contains(log.String(), "untested") != warns {
			t.Errorf("%+v logs %q", linked, &log)
		}
	}
}
