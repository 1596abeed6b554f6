package arguments

import (
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/base/table/tabletest"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
)

// TestRetryWaits checks the delay after each successive requeue.
func TestRetryWaits(t *testing.T) {
	for _, c := range []struct {
		arguments []byte
		waits     []int64
	}{
		{nil, []int64{0, 0}},
		{tabletest.Encode("x-delayed-retry-type", "all", "x-delayed-retry-min", int32(100), "x-delayed-retry-max", int32(250)), []int64{100, 200, 250, 250}},
		{tabletest.Encode("x-delayed-retry-type", "failed", "x-delayed-retry-min", int32(100)), []int64{100, 200, 300}},
		{tabletest.Encode("x-delayed-retry-min", int32(100), "x-delayed-retry-multiplier", int32(2), "x-delayed-retry-max", int32(500)), []int64{100, 200, 400, 500, 500}},
		{tabletest.Encode("x-delayed-retry-min", int32(100), "x-delayed-retry-multiplier", int32(1)), []int64{100, 100, 100}},
		{tabletest.Encode("x-delayed-retry-type", "disabled", "x-delayed-retry-min", int32(100)), []int64{0, 0}},
		{tabletest.Encode("x-delayed-retry-max", int32(100)), []int64{0, 0}},
		{tabletest.Encode("x-delayed-retry-min", int64(1)<<60, "x-delayed-retry-multiplier", int32(1000)), []int64{MaxPeriod, MaxPeriod}},
	} {
		fields, _ := table.Parse(c.arguments, nil)
		r := (&Settings{Arguments: fields}).Retry()
		for i, want := range c.waits {
			if got := r.wait(int64(i) + 1); got != want {
				t.Errorf("%q: got a delay of %d ms after requeue %d, want %d", c.arguments, got, i+1, want)
			}
		}
		if got := r.wait(msgstore.MaxDeliveryCount); got < 0 || got > MaxPeriod {
			t.Errorf("%q: delay of %d ms is out of range", c.arguments, got)
		}
	}
}
