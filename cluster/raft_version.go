package cluster

import (
	"log/slog"
	"runtime/debug"
)

// This package relies on unpromised behaviour of the Raft library, such as its wire format and the
// field behind configCell. A program that imports Warren can select another version.
const (
	raftModule        = "github.com/hashicorp/raft"
	testedRaftVersion = "v1.8.0"
)

// warnOfUntestedRaft logs a warning if the linked modules include another version or a fork of Raft.
func warnOfUntestedRaft(log *slog.Logger, linked []*debug.Module) {
	for _, m := range linked {
		if m.Path != raftModule {
			continue
		}
		if m.Replace != nil {
			m = m.Replace
		}
		if m.Path != raftModule || m.Version != testedRaftVersion {
			log.Warn("this program links an untested Raft library; select the tested version in its go.mod",
				"linked", m.Path+"@"+m.Version, "tested", raftModule+"@"+testedRaftVersion)
		}
	}
}
