package arguments

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
)

var rates = map[string]time.Duration{
	"100/m": 600 * time.Millisecond, "1/h": time.Hour, "1000000/s": time.Microsecond, "3/s": 333_333_334,
	" 2 / S ": 500 * time.Millisecond,
	"":        0, "100": 0, "0/s": 0, "-1/s": 0, "+1/s": 0, "1.5/s": 0, "1000001/s": 0, "1/d": 0, "1/ms": 0, "/s": 0, "1/s/s": 0,
}

func TestParseRate(t *testing.T) {
	for text, want := range rates {
		if got := time.Duration(parseRate(text)); got != want {
			t.Errorf("%q: got %v, want %v", text, got, want)
		}
	}
}

func FuzzParseRate(f *testing.F) {
	for text := range rates {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got := time.Duration(parseRate(text)); got != 0 && (got < time.Microsecond || got > time.Hour) {
			t.Errorf("%q: got %v", text, got)
		}
	})
}

func TestBadWorkQueuePolicyNamesTheKeyAndAnExample(t *testing.T) {
	fair := func() []byte { return table.AppendText(nil, "fair-key", "task") }
	for _, c := range []struct {
		key        string
		definition []byte
	}{
		{"delivery-rate", table.AppendLong(nil, "delivery-rate", 100)},
		{"delivery-rate-per-key", table.AppendText(fair(), "delivery-rate-per-key", "fast")},
		{"max-unacked", table.AppendLong(nil, "max-unacked", 0)},
		{"max-unacked-per-key", table.AppendLong(nil, "max-unacked-per-key", 1)},
		{"fair-key", table.AppendText(nil, "fair-key", "")},
		{"max-length-bytes", table.AppendLong(fair(), "max-length-bytes", 1)},
		{"deliver-at-header", table.AppendLong(nil, "deliver-at-header", 1)},
	} {
		r := CheckDefinition(c.definition, false, feature.WorkQueues)
		if r.Code == command.OK || !strings.Contains(r.Message, c.key) || !strings.Contains(r.Message, "such as") {
			t.Errorf("%s: got %q", c.key, r.Message)
		}
	}
	if r := CheckDefinition(fair(), false, feature.WorkQueues-1); !strings.Contains(r.Message, "feature level") {
		t.Errorf("below the feature level: got %q", r.Message)
	}
}

func TestMistypedHeaderNameIsAWarning(t *testing.T) {
	for name, want := range map[string]int{"tenant": 0, "routing-key": 0, " tenant": 1, "Routing-Key": 1, "routing_key": 1} {
		if got := PolicyWarnings(table.AppendText(nil, "fair-key", name)); len(got) != want {
			t.Errorf("%q: got the warnings %q, want %d", name, got, want)
		}
	}
}
