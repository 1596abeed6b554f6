package httpapi

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/admin/metrics"
	"github.com/warrenmq/warren/broker/internal/bridge/federation"
	"github.com/warrenmq/warren/broker/internal/bridge/shovel"
	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/broker/internal/stats/census"
)

//go:generate go test -run TestReferenceIsCurrent -update .

var update = flag.Bool("update", false, "rewrite the tables in docs/reference/metrics.md")

// families are the values of ?family= at metrics.DetailedPath.
var families = strings.Fields(`queue_consumer_count queue_metrics queue_coarse_metrics queue_delivery_metrics
	queue_exchange_metrics channel_metrics channel_queue_metrics channel_exchange_metrics channel_queue_exchange_metrics
	connection_metrics connection_coarse_metrics connection_churn_metrics auth_attempt_metrics ra_metrics
	node_metrics node_coarse_metrics node_persister_metrics`)

// withEveryMetric returns a handler with one object of each kind and every optional figure.
func withEveryMetric() http.Handler {
	node := metrics.Node{MaxLiveHeap: 1, Report: nodeinfo.Report{Figures: nodeinfo.Figures{
		"fd_used": 1, "fd_total": 1, "sockets_used": 1, "sockets_total": 1, "mem_limit": 1, "disk_free": 1}}}
	objects := &census.Broker{Connections: []census.Connection{{}}, Channels: []census.Channel{{}},
		Queues:        slices.Values([]*census.Queue{{Number: 1, Name: "q"}, {Number: 2, Name: "s", Stream: &census.Stream{}}}),
		Cursors:       func(*census.Queue) []census.Cursor { return []census.Cursor{{}} },
		HeadTimestamp: func(context.Context, *census.Queue) (uint64, bool) { return 1, true }}
	c := config()
	c.Metrics = metrics.Config{MaxObjects: 2,
		Node:   func(context.Context) metrics.Node { return node },
		Census: func() *census.Broker { return objects },
		Links:  func() []federation.Status { return []federation.Status{{Status: shovel.Status{State: shovel.Running}}} }}
	return New(c)
}

type description struct{ help, kind, labels string }

var (
	firstSample  = regexp.MustCompile(`# HELP (\w+) (.*)\n# TYPE \w+ (\w+)\n\w+(?:\{(.*)\})?`)
	notLabelName = regexp.MustCompile(`(\ble)?="[^"]*"`)
)

// describeServed returns the metrics at a path, under the names that they have at metrics.Path.
func describeServed(h http.Handler, path string) map[string]description {
	served := map[string]description{}
	for _, m := range firstSample.FindAllStringSubmatch(request(h, http.MethodGet, path).Body.String(), -1) {
		labels := strings.ReplaceAll(notLabelName.ReplaceAllString(m[4], ""), ",", ", ")
		served[strings.Replace(m[1], "_detailed", "", 1)] = description{m[2], m[3], labels}
	}
	return served
}

// withFamilies is the prefix of the metrics whose table has a column for the family.
const withFamilies = "rabbitmq_"

// metricRows returns the table row of each metric, by name. A row names endpoints only if the metric
// is an exception to the page's table of endpoints.
func metricRows(h http.Handler) map[string]string {
	totals, always := describeServed(h, metrics.Path), describeServed(h, metrics.DetailedPath)
	selectedBy := map[string][]string{}
	for _, family := range families {
		for name := range describeServed(h, metrics.DetailedPath+"?family="+family) {
			selectedBy[name] = append(selectedBy[name], "`"+family+"`")
		}
	}
	rows := map[string]string{}
	for name, d := range describeServed(h, metrics.PerObjectPath) {
		if _, ok := totals[name]; !ok {
			d.help += " The default endpoint omits it."
		}
		if _, ok := always[name]; ok {
			d.help += " The detailed endpoint always serves it."
			delete(selectedBy, name)
		}
		if totals[name].labels != d.labels {
			d.labels = "per object: " + d.labels
		}
		rows[name] = fmt.Sprintf("| `%s` | %s | %s | %s |", name, d.kind, d.labels, d.help)
		if selectedBy[name] != nil || strings.HasPrefix(name, withFamilies) {
			rows[name] += " " + strings.Join(selectedBy[name], " or ") + " |"
		}
	}
	return rows
}

// Only Linux has all the metrics of the process.
func TestReferenceIsCurrent(t *testing.T) {
	rows, want := metricRows(withEveryMetric()), ""
	for _, section := range []struct{ title, prefix string }{
		{"Warren: single queues, streams, cursors and links", "warren_per_"},
		{"Warren: nodes and the cluster", "warren_"},
		{"RabbitMQ-compatible metrics", withFamilies},
		{"Scrapes", "telemetry_"},
	} {
		header := "| Metric | Type | Labels | Meaning |\n|---|---|---|---|\n"
		if section.prefix == withFamilies {
			header = "| Metric | Type | Labels | Meaning | Family |\n|---|---|---|---|---|\n"
		}
		want += "\n## " + section.title + "\n\n" + header
		for _, name := range slices.Sorted(maps.Keys(rows)) {
			if strings.HasPrefix(name, section.prefix) {
				want += rows[name] + "\n"
				delete(rows, name)
			}
		}
	}

	const path, marker = "../../docs/reference/metrics.md", "-->\n"
	page, err := os.ReadFile(path)
	intro, got, found := strings.Cut(string(page), marker)
	if *update && found {
		got, err = want, os.WriteFile(path, []byte(intro+marker+want), 0o644)
	}
	if err != nil || got != want {
		t.Errorf("%s is out of date (%v); run go generate in this package", path, err)
	}
}
