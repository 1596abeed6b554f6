package httpapi_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/httpapi"
	"github.com/warrenmq/warren/broker/internal/webtest"
)

func getJSON[T any](t *testing.T, c webtest.Client, path string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(c.Must("GET", path, "").Body), &v); err != nil {
		t.Fatal(err)
	}
	return v
}

func TestASurvivorExplainsTheOutage(t *testing.T) {
	inWorld(t, "loopback", false, func(t *testing.T, w *world) {
		client := w.Client(remote, w.followers[0])
		// Other problems, such as the limit on open files, depend on the host.
		memberProblems := func() (list []httpapi.Problem) {
			list = getJSON[httpapi.Problems](t, client, "/v1/problems").Problems
			return slices.DeleteFunc(list, func(p httpapi.Problem) bool { return !strings.HasPrefix(p.Summary, "node") })
		}
		happened := func(summary string) {
			t.Helper()
			events := getJSON[[]httpapi.Event](t, client, "/v1/events")
			if !slices.ContainsFunc(events, func(e httpapi.Event) bool { return strings.HasPrefix(e.Summary, summary) }) {
				t.Errorf("no event %q in %+v", summary, events)
			}
		}
		if got := memberProblems(); len(got) != 0 {
			t.Errorf("a healthy cluster has the problems %+v", got)
		}

		w.leader.Stop()
		time.Sleep(10 * time.Second) // no request in this time: the node observes by itself
		happened("the leader changed from " + w.leader.ID + " to ")
		happened("node " + w.leader.ID + " does not answer")
		if got := memberProblems(); len(got) != 1 || !slices.Equal(got[0].Nodes, []string{w.leader.ID}) {
			t.Errorf("with one node stopped, the problems are %+v", got)
		}

		w.followers[1].Stop()
		time.Sleep(10 * time.Second)
		if got := memberProblems(); len(got) != 3 || !strings.Contains(got[0].Advice, "a majority is unreachable") {
			t.Errorf("without a majority, the problems are %+v", got)
		}
	})
}
