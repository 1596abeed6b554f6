package ratelog

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestRepeatedMessagesAreDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		var w Limiter
		log := slog.New(slog.NewTextHandler(&out, nil))
		for range 1000 {
			w.Warn(log, "refused")
		}
		<-time.After(Interval)
		w.Warn(log, "refused")
		if got := out.String(); strings.Count(got, "refused") != 2 || !strings.Contains(got, "left_out=999") {
			t.Errorf("want 2 messages and left_out=999, got:\n%s", got)
		}
		several := Limiter{Burst: 3}
		for range 10 {
			several.Info(log, "several")
		}
		if got := out.String(); strings.Count(got, "several") != 3 {
			t.Errorf("want 3 messages with a limit of 3, got:\n%s", got)
		}
	})
}
