package compat

import "strings"

// This file writes and checks the x-random exchanges that feature level 19 adds.

const (
	levelRandomExchange = 19
	randomMessages      = 40 // in one transaction
)

func writeRandom(s *session) {
	s.exchange("random", "x-random", nil)
	s.bind("random", "random-1", "", nil)
	s.bind("random", "random-2", "ignored", nil)
	publishRandom(s, "old")
}

func publishRandom(s *session, id string) {
	tx := s.ch.Tx()
	for range randomMessages {
		tx.Publish("random", "", message(id, nil))
	}
	_, err := tx.Commit(s.ctx)
	check(s.t, err)
}

func checkRandom(s *session) {
	publishRandom(s, "new")
	for _, id := range []string{"old", "new"} {
		first, second := strings.Count(s.ids("random-1"), id), strings.Count(s.ids("random-2"), id)
		if first == 0 || second == 0 || first+second != randomMessages {
			s.t.Errorf("the queues have %d and %d of the %d %s messages", first, second, randomMessages, id)
		}
	}
}
