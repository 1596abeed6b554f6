package compat

import (
	"bytes"
	"fmt"

	"github.com/warrenmq/warren/client"
)

// This file writes and checks what feature level 11 adds.

const (
	levelLinkedSegments = 11
	// The copies of these messages fill more than half of a segment, so a snapshot links it.
	linkedQueues, linkedMessages = 16, 8
)

func linkedBody(n int) []byte { return bytes.Repeat([]byte{byte(n)}, 256<<n) }

func writeLinkedSegments(s *session) {
	s.exchange("linked", "fanout", nil)
	for q := range linkedQueues {
		s.bind("linked", fmt.Sprint("linked-", q), "", nil)
	}
	for n := range linkedMessages {
		s.publish("linked", "", client.Message{MessageID: fmt.Sprint(n), Body: linkedBody(n)})
	}
}

func checkLinkedSegments(s *session) {
	for n := range linkedMessages {
		if d := s.get("linked-1"); !bytes.Equal(d.Body, linkedBody(n)) {
			s.t.Errorf("the body of linked message %d has changed", n)
		}
	}
}
