package streamcheck

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestLedgerFindsEachFault(t *testing.T) {
	orderly, forced := &Connection{Client: "a"}, &Connection{Forced: true}
	correct := []string{"p 1 0", "q 1 0", "p 2 0", "p 2 1", "p 2 2"}
	for name, c := range map[string]struct {
		bodies []string
		then   func(l *ledger)
		want   string
	}{
		"no fault":         {correct, func(l *ledger) { l.confirm(0, "p", 2) }, ""},
		"repeat by fault":  {correct, func(l *ledger) { l.receive(0, 1, "q 1 0", forced) }, ""},
		"repeat":           {correct, func(l *ledger) { l.receive(0, 1, "q 1 0", orderly) }, "offset 1 went to [a a]"},
		"lost":             {correct, func(l *ledger) { l.confirm(0, "q", 2) }, "entry 2 of q was confirmed"},
		"replicas differ":  {correct, func(l *ledger) { l.receive(0, 1, "r 1 0", nil) }, "offset 1 of"},
		"skipped by group": {correct, func(l *ledger) { l.receive(0, 5, "r 1 0", nil) }, "has not received offset 5"},
		"two members": {correct, func(l *ledger) {
			at := func(seconds int64) time.Time { return time.Unix(seconds, 0) }
			l.send("q 1 0")
			l.beginTurn(0, &turn{member: "b", from: at(3), to: at(4)})
			l.beginTurn(0, &turn{member: "a", from: at(1), to: at(2), newest: "q 1 0"})
		}, "published after b had taken over"},
		"duplicate":       {[]string{"p 1 0", "p 1 0"}, func(*ledger) {}, `want "p 2 0"`},
		"part of a batch": {correct[:4], func(*ledger) {}, `want "p 2 2"`},
	} {
		var got string
		l := &ledger{violation: func(format string, args ...any) { got += fmt.Sprintf(format, args...) }}
		for offset, body := range c.bodies {
			l.receive(0, uint64(offset), body, orderly)
		}
		c.then(l)
		l.check()
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
