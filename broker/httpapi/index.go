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

// indexTimeout bounds how long the page waits for members that do not answer. A person waits for it.
const indexTimeout = time.Second

// index is what the first page shows. It takes nothing that grows with the number of queues.
type index struct {
	Version string
	Status  native.ClusterStatus
	Problem string        // and what to do; "" when all is well
	Machine *fsm.Totals   // nil when they are not known
	Broker  *broker.Stats // nil when they are not known
}

// index answers without a leader too, from what this node knows.
func (a *api) index(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), indexTimeout)
	defer cancel()
	page := index{Version: a.Version}
	page.Problem = a.problem(ctx, &page.Status)
	if a.Machine != nil {
		totals := a.Machine()
		page.Machine = &totals
	}
	if a.Broker != nil {
		stats := a.Broker()
		page.Broker = &stats
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'")
	w.Header().Set("Cache-Control", "no-store")
	_ = indexPage.Execute(w, &page) // a client that went away is no error
}

// problem asks for the status and says what is wrong.
func (a *api) problem(ctx context.Context, status *native.ClusterStatus) string {
	if a.Live != nil {
		if err := a.Live(); err != nil {
			return err.Error()
		}
	}
	if a.Status == nil {
		return "this node takes no part in a cluster"
	}
	var err error
	if *status, err = a.Status(ctx); err != nil {
		return err.Error()
	}
	alone := len(status.Members) == 0 || slices.ContainsFunc(status.Members, func(m native.MemberStatus) bool { return m.State == native.StateUnreachable })
	if a.Ready != nil && !alone { // who reaches all others and is not ready has a reason of its own
		if err := a.Ready(ctx); err != nil {
			return err.Error()
		}
	}
	return status.Advice()
}

var indexPage = template.Must(template.New("index").Parse(`<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<meta http-equiv="refresh" content="5">
<title>{{if .Problem}}! {{end}}Warren {{.Status.NodeID}}</title>
<style>
body{font:1rem/1.5 system-ui,sans-serif;max-width:60rem;margin:2rem auto;padding:0 1rem;color-scheme:light dark}
table{border-collapse:collapse;margin:1.5rem 0}
th,td{text-align:left;padding:.2rem 1.5rem .2rem 0;border-bottom:1px solid #8886;vertical-align:top}
.well,.wrong{padding:.6rem 1rem;border-left:.4rem solid #2a2;background:#2a22}
.wrong{border-color:#d33;background:#d332}
dt{font-family:monospace}
</style>
<h1>Warren</h1>
{{if .Problem}}<p class="wrong">{{.Problem}}{{else}}<p class="well">All is well: every node answers, and {{.Status.Leader}} leads{{end}}.
{{with .Status.Members}}<table>
<tr><th>node<th>state<th>applied index<th>behind by<th>what is wrong
{{range .}}<tr><td>{{if .HTTP}}<a href="http://{{.HTTP}}/">{{.ID}}</a>{{else}}{{.ID}}{{end}}<td>{{.State}}
{{- if eq .State "unreachable"}}<td>-<td>-{{else}}<td>{{.AppliedIndex}}<td>{{$.Status.Lag .}}{{end}}<td>{{$.Status.Trouble .}}
{{end}}</table>
{{end}}<table>
{{with .Machine}}<tr><th>queues<td>{{.Queues}}
<tr><th>messages in them, ready and unacknowledged<td>{{.Messages}}
{{end}}{{with .Broker}}<tr><th>client connections to this node<td>{{.Connections}}
<tr><th>alarms<td>{{if .Blocked}}publishes are held up, because memory or disk is short{{else}}none{{end}}
{{end}}</table>
<p>As {{or .Status.NodeID "this node"}} knows it, version {{.Version}}. The page renews itself.
<dl>
<dt><a href="/healthz/live">/healthz/live</a><dd>200 while this process should be kept
<dt><a href="/healthz/ready">/healthz/ready</a><dd>200 when this node is a healthy voter and has caught up, otherwise 503 and why
<dt><a href="/v1/cluster">/v1/cluster</a><dd>members, leader, term, indexes and state hashes, as JSON
<dt><a href="/metrics">/metrics</a><dd>figures for Prometheus
<dt><a href="/api/overview">/api</a><dd>RabbitMQ's management API, in part; needs a login
</dl>
</html>
`))
