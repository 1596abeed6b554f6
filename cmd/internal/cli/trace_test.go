package cli

import (
	"context"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

const (
	traceStart = `{"event":"start"}` + "\n"
	traceStep  = `{"event":"stored","queue":"q"}` + "\n"
	traceGap   = `{"event":"gap","reason":"the leader changed"}` + "\n"
)

func TestTraceText(t *testing.T) {
	at := time.Date(2026, 1, 2, 12, 0, 1, 204e6, time.Local).UTC().Format(time.RFC3339Nano)
	for _, c := range [][2]string{
		{`"published","exchange":"shop","routing_key":"a.b","client":{"name":"checkout"},"message":"7.0","message_id":"m"`,
			"published     shop a.b  by checkout  [7.0 m]"},
		{`"delivered","queue":"q","client":{"user":"u","peer":"h:1"},"delivery_count":1,"elapsed_ms":2705.2`,
			"delivered     q  to u@h:1  attempt 2  after 2.705s"},
		{`"dead-lettered","queue":"q","to":["a","b"],"elapsed_ms":0.31,"reason":"rejected"`,
			"dead-lettered q -> a, b  after 0.3ms  (rejected)"},
		{`"deleted","queue":"\u001b\n\u009b\u202e","count":3`, `deleted       \x1b\n\u009b\u202e  [3 messages]`},
		{`"stored","queue":"q","exchange":"x","content":{"properties":{"headers":{"a":1}},"payload":"/0E=",` +
			`"payload_encoding":"base64","payload_bytes":9}`, `stored        q  via x  headers {"a":1}  body (2 of 9 bytes) \xffA`},
		{`"published","exchange":"x","content":{"properties":[],"payload":"text"}`, "published     x  body text"},
	} {
		var out strings.Builder
		r := traceRun{traceCommand: &traceCommand{Body: 4}, std: Streams{Out: &out}}
		must(t, r.print([]byte(`{"time":"`+at+`","event":`+c[0]+"}")))
		if want := "12:00:01.204 " + c[1] + "\n"; out.String() != want {
			t.Errorf("got %q, want %q", &out, want)
		}
	}
}

// scriptedTrace returns a trace command for a node that gives the responses in turn. Each is a
// stream, or a status and a reason.
func scriptedTrace(t *testing.T, responses ...string) string {
	var requests atomic.Int32
	return "trace --http " + fakeNode(t, func(w http.ResponseWriter, _ *http.Request) {
		response := responses[min(int(requests.Add(1)), len(responses))-1]
		if status, err := strconv.Atoi(response[:3]); err == nil {
			w.WriteHeader(status)
			response = `{"reason":"` + response[4:] + `"}`
		}
		_, _ = io.WriteString(w, response)
	})
}

func TestTraceFailures(t *testing.T) {
	runSteps(t,
		step{scriptedTrace(t, "404 Not Found"), 1, "", "upgrade every node"},
		step{scriptedTrace(t, `400 unknown query parameter \"correlation_id\"`) + " --correlation-id 7", 1, "", "upgrade every node"},
		step{scriptedTrace(t, "429 too many"), 1, "", "too many"},
		step{scriptedTrace(t, "<html>\n"), 1, "", "not a trace"},
		step{scriptedTrace(t, traceStart+`{"event":"sto`, "404 no queue q"), 1, "connection was lost", "no queue q"},
		step{scriptedTrace(t, `{"event":"start","time":"2026-01-02T12:00:01.204Z"}`+"\n", "401 refused"), 1, "01.204 gap", "refused"},
		step{scriptedTrace(t, traceStart+traceStep+`{"event":"stop"}`+"\n", "404 again"), 0, "stored", "ended after 10m"},
		step{scriptedTrace(t, traceStart+`{"event":"gap","message":"1-1"}`+"\n", "404 gone"), 1, "connection was lost", "gone"},
		step{scriptedTrace(t, traceStart) + " --duration -1s", 2, "", "--duration"},
	)
	broken := writerFunc(func([]byte) (int, error) { return 0, io.ErrClosedPipe })
	if failure, status := runWithOutput(broken, scriptedTrace(t, traceStart+traceStep)); status != 1 ||
		!strings.Contains(failure, "standard output") {
		t.Errorf("got status %d: %s", status, failure)
	}
}

func TestTraceCountsStepsAcrossConnections(t *testing.T) {
	long := `{"event":"stored","queue":"` + strings.Repeat("q", 5<<20) + "\u009b\u202e\"}\n"
	line := scriptedTrace(t, traceStart+`{"event":"heartbeat"}`+"\n"+traceStep+traceGap, "429 too many", traceStart+long+traceStep)
	out, notices, status := try("", words(line+" --json --count 2")...)
	want := traceStep + traceGap + strings.Replace(long, "\u009b\u202e", `\u009b\u202e`, 1)
	if status != 0 || out != want || strings.Count(notices, "resumed") != 1 {
		t.Errorf("got status %d, %.300q and %q", status, out, notices)
	}
}

// freezingNodes is a transport whose hosts each start one trace, and then send nothing.
type freezingNodes map[string]bool

func (frozen freezingNodes) RoundTrip(r *http.Request) (*http.Response, error) {
	if frozen[r.Host] {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	frozen[r.Host] = true
	silence, w := io.Pipe()
	context.AfterFunc(r.Context(), func() { w.CloseWithError(context.Cause(r.Context())) })
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(io.MultiReader(strings.NewReader(traceStart), silence))}, nil
}

func TestTraceLeavesFrozenNodesUntilItsDurationEnds(t *testing.T) {
	// Each node is given up after 15 s.
	for duration, gaps := range map[time.Duration]int{time.Second: 1, 14 * time.Second: 1, 16 * time.Second: 2, time.Minute: 2} {
		synctest.Test(t, func(t *testing.T) {
			api, err := adminapi.New(adminapi.Config{URLs: []string{"http://a", "http://b"}, Timeout: 5 * time.Second,
				Transport: freezingNodes{}})
			must(t, err)
			var out strings.Builder
			r, began := traceRun{traceCommand: &traceCommand{Duration: duration}, std: Streams{Out: &out, Err: &out}}, time.Now()
			status := exitStatus(r.follow(t.Context(), api), &out)
			if status != 1 || time.Since(began) > duration+15*time.Second || strings.Count(out.String(), " gap ") != gaps ||
				!strings.Contains(out.String(), "ended after") {
				t.Errorf("--duration %v: status %d after %v:\n%s", duration, status, time.Since(began), &out)
			}
		})
	}
}
