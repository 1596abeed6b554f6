package chaos

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/history"
)

// A gap between confirms is a violation only if it is longer than maxStall.
func TestLongStallIsAViolation(t *testing.T) {
	for _, confirmed := range []time.Duration{maxStall - time.Second, longFaultDuration + time.Second} {
		synctest.Test(t, func(t *testing.T) {
			inj := &injector{history: history.New(), workload: &workload{}}
			confirm := time.AfterFunc(confirmed, func() { inj.workload.confirmed.Add(1) })
			defer confirm.Stop()
			inj.measureStall(t.Context(), longFaultDuration)
			found, _ := inj.history.Finish(nil)
			if (confirmed > maxStall) != strings.Contains(strings.Join(found, ""), "no publish was confirmed") {
				t.Errorf("confirm after %v: got violations %q", confirmed, found)
			}
			if s := inj.stalls.summary(); s.Count != 1 || s.Max < float64((maxStall-2*time.Second).Milliseconds()) {
				t.Errorf("confirm after %v: got stalls %+v", confirmed, s)
			}
		})
	}
}
