package mqtt

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestStalledTurnsDelayOnlyTheirVhost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Server
		s.turns.PerKey = maxTurns
		start := time.Now()
		for range maxTurns {
			defer s.takeTurn(t.Context(), "a")()
		}
		s.takeTurn(t.Context(), "b")()
		other := time.Since(start)
		s.takeTurn(t.Context(), "a")()
		if own := time.Since(start); other != 0 || own != longestTurn {
			t.Errorf("waited %v and %v", other, own)
		}
	})
}
