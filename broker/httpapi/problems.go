package httpapi

import (
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/protocol/native"
)

// Severity tells how much attention a Problem or an Event needs.
type Severity string

// The values of Severity.
const (
	Critical Severity = "critical" // a node or the cluster does not work as it should
	Warning  Severity = "warning"  // it works, but is at risk
	Info     Severity = "info"     // nothing needs to be done; used only for events
)

// Problems is the response to GET /v1/problems.
type Problems struct {
	Problems []Problem `json:"problems"` // the most serious first
	// Cluster is the view in which the problems were found.
	Cluster native.ClusterStatus `json:"cluster"`
}

// Problem is something that an operator should attend to.
type Problem struct {
	Severity Severity `json:"severity"`
	Summary  string   `json:"summary"`
	Advice   string   `json:"advice"`
	Nodes    []string `json:"nodes"`             // the affected nodes; empty for the whole cluster
	Runbook  string   `json:"runbook,omitempty"` // an anchor in docs/runbook.md
}

// Event is a change in the cluster that the responding node has observed.
type Event struct {
	Time     time.Time `json:"time"` // of the observation, on the responding node's clock
	Kind     string    `json:"kind"`
	Severity Severity  `json:"severity"`
	Node     string    `json:"node,omitempty"` // the node that changed; empty for the whole cluster
	Summary  string    `json:"summary"`
	Reason   string    `json:"reason,omitempty"` // why the last leadership ended, as in the log
}

// problems serves this node's diagnosis of the cluster. It needs no leader, and waits for none.
func (a *api) problems(w http.ResponseWriter, r *http.Request) {
	if a.Problems == nil {
		writeError(w, http.StatusServiceUnavailable, "unavailable", "this node is not part of a cluster")
		return
	}
	found := a.Problems(r.Context())
	hide := a.nameFilter(r)
	writeJSON(w, http.StatusOK, Problems{hide.problems(found.Problems), hide.status(found.Cluster)})
}

// nameFilter returns a text without the names that a client may not see. Its methods return copies.
type nameFilter func(text string) string

// nameFilter returns the filter for r's client. Without the monitoring tag, it sees no users, and
// objects only if it may read metrics that name them too.
func (a *api) nameFilter(r *http.Request) nameFilter {
	monitors := sync.OnceValue(func() bool { return a.monitors(r) })
	return func(text string) string {
		if hidden := nodeinfo.HideNames(text, a.Metrics.MaxObjects > 0 && a.statusIsOpenTo(r)); hidden != text && !monitors() {
			return hidden
		}
		return text
	}
}

func (hide nameFilter) problems(list []Problem) []Problem {
	list = slices.Clone(list)
	for i, p := range list {
		list[i].Summary, list[i].Advice = hide(p.Summary), hide(p.Advice)
	}
	return list
}

func (hide nameFilter) status(s native.ClusterStatus) native.ClusterStatus {
	s.Members = slices.Clone(s.Members)
	for i := range s.Members {
		s.Members[i].Alarm = hide(s.Members[i].Alarm)
	}
	return s
}

// events serves the recent events, newest first.
func (a *api) events(w http.ResponseWriter, r *http.Request) {
	events := []Event{}
	if a.Events != nil {
		events = append(events, a.Events()...)
	}
	hide, monitors := a.nameFilter(r), a.monitors(r)
	for i, e := range events {
		events[i].Summary = hide(e.Summary)
		if !monitors { // a reason may include an operator's address
			events[i].Reason = ""
		}
	}
	writeJSON(w, http.StatusOK, events)
}
