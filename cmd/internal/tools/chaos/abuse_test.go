package chaos

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A healthy client that waits too long is a violation even if it keeps its connection.
func TestBlockedHealthyClientIsAViolation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, gap := range []time.Duration{maxAbuseGap, maxAbuseGap + time.Second} {
			r, p := newRun(Options{Log: io.Discard}), &gapMeter{protocol: "amqp", event: "confirms"}
			p.observe()
			time.Sleep(gap)
			p.observe()
			r.checkHealthyClients([]*gapMeter{p})
			found, _ := r.history.Finish(nil)
			if (gap > maxAbuseGap) != strings.Contains(strings.Join(found, ""), "waited 11s for confirms") {
				t.Errorf("gap of %v: got violations %q", gap, found)
			}
		}
	})
}

// The log line after the attacks states how many kinds of attack the report lists.
func TestAttacksAreCounted(t *testing.T) {
	var log bytes.Buffer
	r := newRun(Options{Rate: 1, Duration: 100 * time.Millisecond, Log: &log})
	r.cluster = shellCluster(t, "exec sleep 60")
	made := r.attack(t.Context())
	if !strings.HasSuffix(log.String(), fmt.Sprintf(" of %d kinds\n", len(made))) {
		t.Errorf("%q", &log)
	}
}
