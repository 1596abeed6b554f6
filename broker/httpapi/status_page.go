package httpapi

import (
	"context"
	"html/template"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/native"
)

// statusPageTimeout limits how long the status page waits for unreachable members. It is short
// because the page is interactive.
const statusPageTimeout = time.Second

// statusPage is the data of the status page. Its size does not depend on the number of queues.
type statusPage struct {
	Version string
	Status  native.ClusterStatus
	Problem string        // the most important problem, with advice for the operator; "" if healthy
	Machine *fsm.Totals   // nil if unavailable
	Broker  *broker.Stats // nil if unavailable
}

// status serves the status page.
func (a *api) status(w http.ResponseWriter, r *http.Request) {
	page := a.statusPage(r)
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'")
	w.Header().Set("Cache-Control", "no-store")
	_ = statusTemplate.Execute(w, page) // fails only if the client has disconnected
}

// statusPage uses this node's own view, so it works without a leader.
func (a *api) statusPage(r *http.Request) *statusPage {
	ctx, cancel := context.WithTimeout(r.Context(), statusPageTimeout)
	defer cancel()
	page := &statusPage{Version: a.Version}
	page.Problem = a.problem(ctx, &page.Status)
	hide := a.nameFilter(r)
	page.Problem, page.Status = hide(page.Problem), hide.status(page.Status)
	if a.Machine != nil {
		totals := a.Machine()
		page.Machine = &totals
	}
	if a.Broker != nil {
		stats := a.Broker()
		page.Broker = &stats
	}
	return page
}

// problem fetches the cluster status into status, and returns the most important problem or "".
func (a *api) problem(ctx context.Context, status *native.ClusterStatus) string {
	if a.Live != nil {
		if err := a.Live(); err != nil {
			return err.Error()
		}
	}
	if a.Status == nil {
		return "this node is not part of a cluster"
	}
	var err error
	if *status, err = a.Status(ctx); err != nil {
		return err.Error()
	}
	degraded := len(status.Members) == 0 || slices.ContainsFunc(status.Members, func(m native.MemberStatus) bool { return m.State == native.StateUnreachable })
	// If all members are reachable, a failed readiness check points to a problem on this node, so
	// report its error instead of advice about the cluster.
	if a.Ready != nil && !degraded {
		if err := a.Ready(ctx); err != nil {
			return err.Error()
		}
	}
	return status.Advice()
}

// statusTemplate is the status page. It defines "report", the part that the console's page includes.
var statusTemplate = template.Must(template.New("status").Parse(`<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<meta http-equiv="refresh" content="5">
<title>{{if .Problem}}! {{end}}Warren {{.Status.NodeID}}</title>
<style>
body{font:1rem/1.5 system-ui,sans-serif;max-width:60rem;margin:2rem auto;padding:0 1rem;color-scheme:light dark}
table{border-collapse:collapse;margin:1.5rem 0}
th,td{text-align:left;padding:.2rem 1.5rem .2rem 0;border-bottom:1px solid #8886;vertical-align:top}
.healthy,.problem{padding:.6rem 1rem;border-left:.4rem solid #2a2;background:#2a22}
.problem{border-color:#d33;background:#d332}
dt{font-family:monospace}
</style>
<h1>Warren</h1>
{{block "report" .}}{{if .Problem}}<p class="problem">{{.Problem}}{{else}}<p class="healthy">Healthy: all nodes are reachable, and {{.Status.Leader}} is the leader{{end}}.
{{with .Status.Members}}<table>
<tr><th>node<th>state<th>applied index<th>lag (entries)<th>problem
{{range .}}<tr><td>{{if .HTTP}}<a href="http://{{.HTTP}}/status">{{.ID}}</a>{{else}}{{.ID}}{{end}}<td>{{.State}}
{{- if eq .State "unreachable"}}<td>-<td>-{{else}}<td>{{.AppliedIndex}}<td>{{$.Status.Lag .}}{{end}}<td>{{$.Status.Trouble .}}
{{end}}</table>
{{end}}<table>
{{with .Machine}}<tr><th>queues<td>{{.Queues}}
<tr><th>messages (ready and unacknowledged)<td>{{.Messages}}
{{end}}{{with .Broker}}<tr><th>client connections to this node<td>{{.Connections}}
<tr><th>alarms<td>{{if .Blocked}}publishing is blocked by a memory or disk alarm{{else}}none{{end}}
{{end}}</table>
<p>Reported by {{or .Status.NodeID "this node"}}, version {{.Version}}.{{end}} This page refreshes every 5 seconds.
<dl>
<dt><a href="./">/</a><dd>the web console; requires a login
<dt><a href="/healthz/live">/healthz/live</a><dd>200 unless this node has failed and should be restarted
<dt><a href="/healthz/ready">/healthz/ready</a><dd>200 when this node is a healthy voter and has caught up, otherwise 503 with the reason
<dt><a href="/v1/cluster">/v1/cluster</a><dd>members, leader, term, indexes and state hashes, as JSON
<dt><a href="/v1/diagnostics">/v1/diagnostics</a><dd>each member's clock offset, fsync time, file limit and certificates, as JSON
<dt><a href="/metrics">/metrics</a><dd>Prometheus metrics
<dt><a href="/debug/pprof/">/debug/pprof/</a><dd>this node's Go profiles; requires an administrator
<dt><a href="/api/overview">/api</a><dd>a subset of RabbitMQ's management API; requires a login
</dl>
</html>
`))
