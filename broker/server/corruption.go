package server

import (
	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/broker/internal/internode/repair"
)

// corruptionProblems reports the corruption of message files that has not been repaired.
func (s *Server) corruptionProblems() []nodeinfo.Problem {
	p := nodeinfo.Problem{Critical: true, Summary: repair.Describe(s.machine), Advice: repair.Remedy,
		Runbook: "messages-are-corrupt"}
	if p.Summary == "" {
		files, missing := s.machine.Damaged()
		if missing || len(files) == 0 { // missing messages are reported as a quarantine
			return nil
		}
		p.Summary, p.Advice = "a message file is corrupt or missing", "check the disk; the node's log names the file"
	}
	return []nodeinfo.Problem{p}
}
