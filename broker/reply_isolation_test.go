package broker

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestStalledRequesterLeavesRoomForOtherRequesters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := startNode(t, Config{MaxInFlight: 16 * testReplyBytes})
		a.slowRequester().respond(16)
		r, began := a.slowRequester(), time.Now()
		if n := r.respond(6); n != 6 || time.Since(began) > 0 {
			t.Fatalf("%d of 6 replies were confirmed in %v", n, time.Since(began))
		}
		r.read(6, 0)
	})
}
