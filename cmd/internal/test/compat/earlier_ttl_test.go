package compat

import "testing"

const levelEarlierTTL = 22

func writeEarlierTTL(t *testing.T, w *writer) {
	s := w.endpoint.connect(t, "/")
	defer s.close()
	s.queue("backlog", nil, "old")
	s.request("PUT", "policies/%2F/backlog", `{"pattern": "^backlog$", "definition": {"message-ttl": 1}}`)
	s.publish("", "backlog", message("new", nil))
	s.awaitIDs("backlog", "old")
}

func checkEarlierTTL(t *testing.T, n *node, level uint16) {
	if level >= levelEarlierTTL {
		s := n.endpoint.connect(t, "/")
		defer s.close()
		s.publish("", "backlog", message("newer", nil))
		s.awaitIDs("backlog", "old")
	}
}
