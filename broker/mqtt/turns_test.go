package mqtt

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestStalledTurnsDelayOnlyTheirVhost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all turns
		start := time.Now()
		for range maxTurns {
			defer all.take(t.Context(), "a")()
		}
		all.take(t.Context(), "b")()
		other := time.Since(start)
		all.take(t.Context(), "a")()
		synctest.Wait()
		if own := time.Since(start); other != 0 || own != longestTurn || len(all.vhosts) != 0 {
			t.Errorf("waited %v and %v, and %d vhosts remain", other, own, len(all.vhosts))
		}
	})
}
