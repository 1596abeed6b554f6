package flow

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestAdmissionWaitsForAlarmsAndBothRates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := Admission{Controller: newController(Watermarks{}), Rates: new(atomic.Pointer[RateLimits]), User: "ada", Vhost: 1}
		a.Rates.Store(a.Rates.Load().Update(map[uint64]int64{1: 1}, map[string]int64{"ada": 2}))
		ofUser, ofVhost := a.rateLimiters()
		if !ofVhost.TryTake(1) || a.TakeRate(1) || !ofUser.Available(1) {
			t.Error("want a refusal by the vhost's limit that leaves the user's token")
		}
		a.Controller.set("alarm", Memory)
		time.AfterFunc(time.Minute, func() { a.Controller.set("", 0) })
		began := time.Now()
		err := a.Wait(t.Context(), 3) // each bucket holds one token
		if waited := time.Since(began).Round(time.Second); err != nil || waited != 63*time.Second {
			t.Errorf("got %v after %v, want 60 s for the alarm, 1 s for the user and 2 s for the vhost", err, waited)
		}
	})
}
