package frontend

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestStalledTurnsDelayOnlyTheirVhost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s PortServer
		s.turns.PerKey = maxTurns
		start := time.Now()
		for range maxTurns {
			defer s.TakeTurn(t.Context(), "a")()
		}
		s.TakeTurn(t.Context(), "b")()
		other := time.Since(start)
		s.TakeTurn(t.Context(), "a")()
		if own := time.Since(start); other != 0 || own != longestTurn {
			t.Errorf("waited %v and %v", other, own)
		}
	})
}
