package server

import (
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/broker/internal/leader/term"
)

// clockProblems reports a wall clock that disagrees with the cluster's time or with the stored time.
func (s *Server) clockProblems() []nodeinfo.Problem {
	offset, turnedBack := s.broker.ClockErrors()
	var summary string
	switch node := s.node.Self().NodeID; {
	case offset > term.MaxClockOffset:
		summary = fmt.Sprintf("the clock of node %s is %v behind the cluster's time", node, offset.Round(time.Second))
	case offset < -term.MaxClockOffset:
		summary = fmt.Sprintf("the clock of node %s is %v ahead of the cluster's time", node, -offset.Round(time.Second))
	case turnedBack > term.MaxClockOffset:
		summary = "the clock shows an earlier time than the stored data, so downtime does not count towards TTLs and delays"
	default:
		return nil
	}
	return []nodeinfo.Problem{{Summary: summary, Runbook: "a-clock-is-wrong",
		Advice: "synchronize the clocks of all nodes with NTP; correcting a clock while its node runs expires no message"}}
}
