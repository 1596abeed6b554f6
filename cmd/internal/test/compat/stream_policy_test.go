package compat

import "github.com/warrenmq/warren/client"

// This file writes and checks what feature level 8 adds. From that level, the client also has each
// deletion and change of a setting logged as an fsm.Once.

const levelStreamPolicies = 8

func writeStreamPolicy(s *session) {
	s.queue("spared", table{"x-queue-type": "stream"}, "0", "1")
	check(s.t, s.conn.PutPolicy(s.ctx, client.Policy{Name: "for queues", Pattern: "^spared$", ApplyTo: "queues",
		Definition: table{"max-length-bytes": 1, "overflow": "reject-publish"}}))
}

func checkStreamPolicy(s *session) {
	s.publish("", "spared", message("2", nil))
	s.expectIDs("spared", "0 1 2")
}
