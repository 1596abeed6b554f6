package compat

import "fmt"

// This file writes and checks the deferred messages that feature level 16 adds.

// writeDeferred leaves two messages that a shovel has deferred for the full queue "deferring".
func writeDeferred(s *session) {
	s.queue("deferring-source", nil, "a", "b", "c")
	s.queue("deferring", table{"x-max-length": 1, "x-overflow": "reject-publish"})
	s.exchange("deferring", "fanout", nil)
	check(s.t, s.ch.Bind(s.ctx, "deferring", "deferring", "", nil))
	s.bind("deferring", "deferring-other", "", nil)
	shovel := "parameters/shovel/" + s.vhost + "/deferring"
	s.request("PUT", shovel, fmt.Sprintf(`{"value": {"src-uri": "amqp:///%[1]s", "src-queue": "deferring-source",
		"dest-uri": "amqp:///%[1]s", "dest-exchange": "deferring"}}`, s.vhost))
	s.awaitIDs("deferring-source", "")
	s.request("DELETE", shovel, "")
}

func checkDeferred(s *session) {
	for _, id := range []string{"a", "b", "c"} {
		s.awaitIDs("deferring", id)
		_, err := s.ch.Purge(s.ctx, "deferring")
		check(s.t, err)
	}
}
