package compat

import (
	"fmt"
	"strings"

	"github.com/warrenmq/warren/client"
)

// This file writes and checks what feature level 10 adds.

const levelLargePolicies = 10

func writeLargePolicies(s *session) {
	put := func(name, pattern string) {
		check(s.t, s.conn.PutPolicy(s.ctx, client.Policy{Name: name, Pattern: pattern, ApplyTo: "queues",
			Definition: table{"max-length": 1}}))
	}
	s.queue("listed", nil, "0")
	for n := range 512 { // from here on, log entries and snapshots have another form of matches
		put(fmt.Sprint(n), "^unused$")
	}
	put("list", "^("+strings.Repeat("unused|", 150)+"listed)$")
	for _, age := range []string{"1Y", "365D"} {
		s.queue("respelled", table{"x-queue-type": "stream", "x-max-age": age})
	}
}

func checkLargePolicies(s *session) {
	s.publish("", "listed", message("1", nil))
	s.expectIDs("listed", "1")
}
