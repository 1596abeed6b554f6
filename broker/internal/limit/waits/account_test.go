package waits

import (
	"testing"
	"testing/synctest"
	"time"
)

func expectSeconds(t *testing.T, totals *Totals, want map[Reason]float64) {
	t.Helper()
	got := totals.Seconds()
	for r := Alarm; r < reasons; r++ {
		if seconds, found := got[r.String()]; !found || seconds != want[r] {
			t.Errorf("%s: got %v s (present: %t), want %v", r, seconds, found, want[r])
		}
	}
}

func TestEachMomentCountsOnceWhileItLasts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var totals Totals
		a, b := Account{Totals: &totals}, Account{Totals: &totals}
		expectSeconds(t, &totals, nil)
		a.Begin(InFlight)
		a.Begin(RateLimit)
		a.Begin(RateLimit)
		b.Begin(RateLimit)
		<-time.After(time.Second)
		expectSeconds(t, &totals, map[Reason]float64{RateLimit: 2})
		a.End(RateLimit)
		a.End(RateLimit)
		b.End(RateLimit)
		<-time.After(time.Second)
		a.End(InFlight)
		<-time.After(time.Second)
		expectSeconds(t, &totals, map[Reason]float64{RateLimit: 2, InFlight: 1})
	})
}

func TestShortWaitsThrottleIfTheyAddUp(t *testing.T) {
	for wait, want := range map[time.Duration]Reason{time.Millisecond: None, 20 * time.Millisecond: DiskBehind} {
		synctest.Test(t, func(t *testing.T) {
			var a Account
			for range 50 {
				a.Begin(DiskBehind)
				<-time.After(wait)
				a.End(DiskBehind)
				<-time.After(100*time.Millisecond - wait)
			}
			if got := a.Throttling(); got != want {
				t.Errorf("waits of %v in every 100 ms: got %q, want %q", wait, got, want)
			}
			<-time.After(6 * time.Second)
			if got := a.Throttling(); got != None {
				t.Errorf("6 s after the last wait: got %q", got)
			}
		})
	}
}

func TestLeaderMergesTheWaitsOfAHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var totals Totals
		var holder Account
		leader := Account{Totals: &totals}
		holder.Begin(InFlight)
		leader.Begin(ConsumersBehind)
		<-time.After(time.Second)
		leader.End(ConsumersBehind)
		<-time.After(2 * time.Second)
		leader.Merge(append(holder.Take(), time.Hour)) // with a reason of a later release
		expectSeconds(t, &totals, map[Reason]float64{ConsumersBehind: 1, InFlight: 2})
		if got := leader.Throttling(); got != ConsumersBehind {
			t.Errorf("got %q, want the cause of the full buffer", got)
		}
		<-time.After(time.Second)
		holder.End(InFlight)
		leader.Merge(holder.Take())
		leader.Merge([]time.Duration{Alarm: -time.Second})
		expectSeconds(t, &totals, map[Reason]float64{ConsumersBehind: 1, InFlight: 3})
		if taken := holder.Take(); taken != nil {
			t.Errorf("a holder without waits reports %v", taken)
		}
	})
}
