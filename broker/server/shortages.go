package server

import "github.com/warrenmq/warren/broker/internal/nodeinfo"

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
			list = append(list, nodeinfo.Problem{Summary: summary, Runbook: "clients-wait-for-a-shared-resource",
				Advice: "close the holder's slow or surplus connections, or set limits for it"})
		}
	}
	return list
}
