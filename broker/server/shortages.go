package server

import (
	"fmt"
	"strings"

	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
)

const (
	// A vhost is listed when at most 1/fullDivisor of its limit is left. Publishes rarely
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
			} else if strings.HasPrefix(summary, "connections to the cluster") {
				advice += "; " + fairshare.ScaleAdvice
			}
			list = append(list, nodeinfo.Problem{Summary: summary, Runbook: "clients-wait-for-a-shared-resource",
				Advice: advice})
		}
	}
	return list
}

// fullVhosts describes, on the leader, the vhosts that max-stored-bytes or max-messages holds back. It
// reads only their totals.
func (s *Server) fullVhosts() []nodeinfo.Problem {
	if !s.running.Load() || !s.node.Leadership().Local {
		return nil
	}
	problem := func(format string, args ...any) nodeinfo.Problem {
		return nodeinfo.Problem{Summary: fmt.Sprintf(format, args...), Runbook: "a-virtual-host-is-full",
			Advice: "consume messages, lower the retention of streams, or raise the limit"}
	}
	var overfull, full []nodeinfo.Problem
	for _, v := range s.machine.Vhosts() {
		for name, limit := range s.machine.VhostLimits(v.Number).All {
			var stored int64
			switch name {
			case "max-stored-bytes":
				stored = int64(s.machine.VhostSize(v.Number).StoredBytes)
			case "max-messages":
				stored = int64(s.machine.VhostSize(v.Number).Messages)
			default:
				continue
			}
			switch {
			case stored/2 > limit:
				overfull = append(overfull, problem("vhost %.60q holds more than twice its %s: "+
					"publishes are refused, and dead letters and delayed messages may wait", v.Name, name))
			case stored >= limit-limit/fullDivisor:
				full = append(full, problem("vhost %.60q is at or near its %s: "+
					"publishes that do not fit are refused", v.Name, name))
			}
		}
	}
	list := append(overfull, full...)
	if more := len(list) - maxFullVhosts; more > 0 {
		list = append(list[:maxFullVhosts], problem("further limits of vhosts that are nearly reached: %d", more))
	}
	return list
}
