package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

func TestTraceEndsWithWaitingMessages(t *testing.T) {
	const (
		stored = `"stored","message":"1.0","queue":"q"`
		one    = "warren: traced messages that still wait or are unacknowledged: 1\n  "
	)
	for name, c := range map[string]struct {
		records []string
		want    string
	}{
		"without a consumer": {[]string{stored + `,"reason":"no consumer","correlation_id":"a\u001b\n"`},
			one + `stored        q  (no consumer)  [1.0]  correlation a\x1b\n` + "\n"},
		"unacknowledged": {[]string{stored, `"delivered","message":"1.0","queue":"q"`}, one + "delivered     q  [1.0]\n"},
		"acknowledged in one queue": {[]string{stored, `"stored","message":"1.0","queue":"r"`,
			`"acknowledged","message":"1.0","queue":"q"`}, one + "stored        r  [1.0]\n"},
		"delayed": {[]string{`"delayed","message":"1.0","exchange":"x"`}, one + "delayed       x  [1.0]\n"},
		"released": {[]string{`"delayed","message":"1.0","exchange":"x"`, `"released","message":"1.0","exchange":"x"`, stored},
			one + "stored        q  [1.0]\n"},
		"in a stream":          {[]string{stored + `,"untracked":true`}, ""},
		"older messages":       {[]string{`"requeued","queue":"q","count":3`}, ""},
		"gap for older ones":   {[]string{stored, `"gap","queue":"q"`}, one + "stored        q  [1.0]\n"},
		"gap for all messages": {[]string{stored, `"gap"`}, "warren: traced messages whose state is unknown after a gap: 1\n"},
	} {
		stream := traceStart
		for _, record := range append(c.records, `"stop"`) {
			stream += `{"event":` + record + "}\n"
		}
		_, notices, status := try("", words(scriptedTrace(t, stream))...)
		_, got, _ := strings.Cut(regexp.MustCompile(`[\d:]{8}\.\d{3} `).ReplaceAllString(notices, ""), "(see --duration)\n")
		if status != 0 || got != c.want {
			t.Errorf("%s: got status %d and %q, want %q", name, status, got, c.want)
		}
	}
}

func TestWaitingMessagesAreBounded(t *testing.T) {
	var w waitingMessages
	for i := range maxWaitingKept + 5 {
		w.add(traceRecord{Event: "stored", Message: fmt.Sprint(i), Queue: "q"})
	}
	var out strings.Builder
	w.print(&out)
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if len(lines) != maxWaitingListed+3 || !strings.HasSuffix(lines[1], "[0]") ||
		!strings.Contains(out.String(), fmt.Sprintf("and %d more\nwarren: warning: too many", maxWaitingKept-maxWaitingListed)) {
		t.Errorf("got:\n%s", &out)
	}
}

func TestTraceOfAVhostOmitsCeleryHeartbeats(t *testing.T) {
	const step = `{"event":"stored","message":"%d.0","queue":"events","exchange":"celeryev","routing_key":"worker.%s"}` + "\n"
	stream := traceStart + fmt.Sprintf(step+step+step, 1, "heartbeat", 2, "heartbeat", 3, "offline") + `{"event":"stop"}` + "\n"
	for flags, omits := range map[string]bool{"": true, " --count 1": true, " --json": false, " --exchange celeryev": false,
		" --queue events": false, " --key worker.*": false, " --header hostname": false} {
		out, notices, _ := try("", words(scriptedTrace(t, stream)+flags)...)
		if !strings.Contains(out, "3.0") || strings.Contains(out+notices, "[1.0]") && omits || !strings.Contains(out, "1.0") && !omits {
			t.Errorf("with %q, got %q and %q", flags, out, notices)
		}
		if n := strings.Count(notices, "omitting Celery's heartbeats"); n > 1 || n == 1 != omits {
			t.Errorf("with %q, got the notices %q", flags, notices)
		}
	}
}
