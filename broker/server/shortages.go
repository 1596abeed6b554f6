package server

import (
	"fmt"
	"strings"

	"github.com/warrenmq/warren/broker/internal/nodeinfo"
)

const (
	// A vhost is listed when at most 1/fullDivisor of its max-stored-bytes is left. Publishes rarely
	// reach the limit exactly, because the one that would exceed it is refused.
	fullDivisor = 10
	// maxFullVhosts leaves space for other problems in a node's report.
	maxFullVhosts = 3
)

// sharer is a component that divides resources among clients.
type sharer interface {
	// Shortages describes each resource that clients wait for or were refused.
	Shortages() []string
}

func (s *Server) shortages() (list []nodeinfo.Problem) {
	sharers := s.sharers.Load()
	if sharers == nil { // another node has asked while this one is starting
		return nil
	}
	for _, component := range *sharers {
		for _, summary := range component.Shortages() {
			advice := "close the holder's slow or surplus connections, or set limits for it"
			if strings.HasPrefix(summary, "publishes of vhost") {
				advice = "publish less or to fewer queues, use a faster disk, or raise --memory"
			}
			list = append(list, nodeinfo.Problem{Summary: summary, Runbook: "clients-wait-for-a-shared-resource",
				Advice: advice})
		}
	}
	return list
}

// fullVhosts describes, on the leader, the vhosts that max-stored-bytes holds back. It reads only
// their totals.
func (s *Server) fullVhosts() []nodeinfo.Problem {
	if !s.running.Load() || !s.node.Leadership().Local {
		return nil
	}
	problem := func(format string, arg any) nodeinfo.Problem {
		return nodeinfo.Problem{Summary: fmt.Sprintf(format, arg), Runbook: "a-virtual-host-is-full",
			Advice: "consume messages, lower the retention of streams, or raise the limit"}
	}
	var overfull, full []nodeinfo.Problem
	for _, v := range s.machine.Vhosts() {
		for name, limit := range s.machine.VhostLimits(v.Number).All {
			if name != "max-stored-bytes" {
				continue
			}
			switch stored := int64(s.machine.VhostSize(v.Number).StoredBytes); {
			case stored/2 > limit:
				overfull = append(overfull, problem("vhost %.60q holds more than twice its max-stored-bytes: "+
					"publishes are refused, and dead letters and delayed messages for several queues wait", v.Name))
			case stored >= limit-limit/fullDivisor:
				full = append(full, problem("vhost %.60q is at or near its max-stored-bytes: "+
					"publishes that do not fit are refused", v.Name))
			}
		}
	}
	list := append(overfull, full...)
	if more := len(list) - maxFullVhosts; more > 0 {
		list = append(list[:maxFullVhosts], problem("further vhosts at or near their max-stored-bytes: %d", more))
	}
	return list
}
