package httpapi_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/httpapi"
)

func TestASurvivorExplainsTheOutage(t *testing.T) {
	inWorld(t, "loopback", false, func(t *testing.T, w *world) {
		client := w.Client(local, w.followers[0])
		// Other problems, such as the limit on open files, depend on the host.
		memberProblems := func() []httpapi.Problem {
			var got httpapi.Problems
			if err := json.Unmarshal([]byte(client.Must("GET", "/v1/problems", "").Body), &got); err != nil {
				t.Fatal(err)
			}
			return slices.DeleteFunc(got.Problems, func(p httpapi.Problem) bool { return !strings.HasPrefix(p.Summary, "node") })
		}
		// Reading the events observes nothing, so the node must find them by itself.
		awaitEvent := func(summary string) {
			w.Await(summary, func() bool { return strings.Contains(client.Must("GET", "/v1/events", "").Body, summary) })
		}
		if got := memberProblems(); len(got) != 0 {
			t.Errorf("a healthy cluster has the problems %+v", got)
		}

		w.leader.Stop()
		awaitEvent("the leader changed from " + w.leader.ID + " to ")
		awaitEvent("node " + w.leader.ID + " does not answer")
		w.Await("a new diagnosis", func() bool { return len(memberProblems()) == 1 })
		if got := memberProblems(); !slices.Equal(got[0].Nodes, []string{w.leader.ID}) {
			t.Errorf("with one node stopped, the problems are %+v", got)
		}

		w.followers[1].Stop()
		w.Await("the loss of the majority", func() bool { return len(memberProblems()) == 3 })
		if got := memberProblems(); !strings.Contains(got[0].Advice, "a majority is unreachable") {
			t.Errorf("without a majority, the problems are %+v", got)
		}
	})
}
