//go:build deploy

package monitoring

import (
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

func TestPromtoolAcceptsTheFiles(t *testing.T) {
	t.Parallel()
	promtool(t, nil, "check", "config", directory+"prometheus.yml")
	promtool(t, nil, "check", "rules", directory+"alerts.yml")
	promtool(t, nil, append([]string{"test", "rules"}, ruleTests(t)...)...)
}

// One Prometheus scrapes a loaded cluster of three nodes and an idle single node.
func TestDashboardAndAlertsFollowACluster(t *testing.T) {
	t.Parallel()
	loaded, idle := startCluster(t, "loaded", 3), startCluster(t, "idle", 1)
	loaded.fill(t, "held", 40)
	loaded.hold(t, 1, "held")
	loaded.load(t, 2)
	loaded.fillStream(t, "unread", 5)
	loaded.fillStream(t, "events", 5, "billing")
	idle.fill(t, "held", 3)
	idle.hold(t, 0, "held")
	p := startPrometheus(t, directory+"alerts.yml", loaded, idle)
	v := view{p, readDashboard(t), loaded}

	t.Log("the nodes are healthy, and the consumers of held acknowledge nothing")
	const held, idleHeld = "WarrenQueueStalled loaded held", "WarrenQueueStalled idle held"
	v.awaitFigures(t, 3)
	view{p, v.dashboard, idle}.awaitFigures(t, 1)
	p.awaitAlerts(t, held, idleHeld)
	v.checkVariables(t, "idle", "loaded")
	checkMetrics(t, p, loaded)

	t.Log("a queue has no consumer")
	loaded.fill(t, "abandoned", 7)
	const abandoned = "WarrenQueueWithoutConsumer loaded abandoned"
	p.awaitAlerts(t, held, idleHeld, abandoned)

	t.Log("retention overtakes a cursor")
	loaded.fillStream(t, "events", 8)
	const overtaken = "WarrenCursorOvertaken loaded events"
	p.awaitAlerts(t, held, idleHeld, abandoned, overtaken)
	eventually(t, func() error {
		return v.compare(t, figure{"Cursors furthest behind", "billing of events (/)", 10, 0},
			figure{"Cursors overtaken by retention", "billing of events (/)", 3, 0})
	})
	v.awaitData(t)

	t.Log("the leader is killed")
	first := loaded.killLeader(t)
	survivor := loaded.awaitLeader(t)
	loaded.hold(t, survivor, "held")
	loaded.load(t, survivor)
	v.awaitFigures(t, 2)
	v.awaitData(t)
	p.awaitAlerts(t, held, idleHeld, abandoned, overtaken, "WarrenNodeDown loaded "+first, "WarrenRedundancyLost loaded")

	t.Log("the majority is lost")
	second := loaded.killLeader(t)
	last := slices.DeleteFunc(loaded.nodes.HTTP(), func(a string) bool { return a == first || a == second })[0]
	p.awaitAlerts(t, idleHeld, "WarrenNoLeader loaded", "WarrenNodeNotReady loaded "+last,
		"WarrenNodeDown loaded "+first, "WarrenNodeDown loaded "+second)
	eventually(t, func() error { // in "Nodes", 0 is down and 1 is not ready
		return v.compare(t, figure{"Leader", "No leader", 0, 0}, figure{"Nodes", first, 0, 0}, figure{"Nodes", last, 1, 0})
	})

	t.Log("the nodes return")
	for _, node := range loaded.nodes.Processes() {
		if !node.Running() {
			check(t, loaded.nodes.Start(node.Name))
		}
	}
	leader := loaded.awaitLeader(t)
	loaded.hold(t, leader, "held")
	loaded.load(t, leader)
	p.awaitAlerts(t, held, idleHeld, abandoned, overtaken)
}

// The rule is the shipped one, with seconds in place of its minutes.
func TestAlertOfAQueueThatIsBehindFiresAndClears(t *testing.T) {
	t.Parallel()
	rules := readRules(t)
	r := rules[slices.IndexFunc(rules, func(r rule) bool { return r.Alert == "WarrenQueueBehind" })]
	file := filepath.Join(t.TempDir(), "alerts.yml")
	quick := fmt.Sprintf("groups: [{name: quick, rules: [{alert: %s, for: 2s, expr: %q}]}]",
		r.Alert, strings.Replace(r.Expr, "> 600", "> 5", 1))
	check(t, os.WriteFile(file, []byte(quick), 0o600))
	c := startCluster(t, "slow", 3)
	c.fill(t, "dead", 1)
	c.fill(t, "jobs", 2*prefetch)
	c.hold(t, 0, "jobs")
	p := startPrometheus(t, file, c)
	const behind = "WarrenQueueBehind slow jobs"
	eventually(t, func() error { _, err := p.query(`ALERTS{alertstate="firing"}`); return err })
	p.awaitAlerts(t, behind)

	check(t, c.api.Do(t.Context(), http.MethodDelete, adminapi.Path("queues", "/", "jobs", "contents"), nil, nil))
	p.awaitAlerts(t)
}

// checkMetrics checks the nodes' output with promtool, and that it has every metric of the rules.
func checkMetrics(t *testing.T, p prometheus, c *cluster) {
	for _, address := range c.nodes.HTTP() {
		response, err := httpClient.Get("http://" + address + "/metrics")
		check(t, err)
		promtool(t, response.Body, "check", "metrics")
		response.Body.Close()
	}
	for _, r := range readRules(t) {
		for _, s := range selectors(r.Expr) {
			eventually(t, func() error { _, err := p.query(s.metric + s.matchers); return err })
		}
	}
}

// view is the dashboard with one cluster selected.
type view struct {
	prometheus prometheus
	dashboard  dashboard
	cluster    *cluster
}

var legendLabel = regexp.MustCompile(`\{\{(\w+)\}\}`)

// show returns a panel's values by legend, and an error for each query that gave none.
func (v view) show(p panel) (map[string]float64, error) {
	variables := strings.NewReplacer("$cluster", v.cluster.name, "$__rate_interval", "5s")
	values := map[string]float64{}
	var errs []error
	for _, target := range p.Targets {
		samples, err := v.prometheus.query(variables.Replace(target.Expr))
		errs = append(errs, err)
		for _, s := range samples {
			legend := legendLabel.ReplaceAllStringFunc(target.LegendFormat, func(ref string) string {
				value := s.labels[strings.Trim(ref, "{}")]
				if value == "" {
					errs = append(errs, fmt.Errorf("%q: %v lacks the label %s", p.Title, s.labels, ref))
				}
				return value
			})
			if _, seen := values[legend]; seen {
				errs = append(errs, fmt.Errorf("%q has two series named %q", p.Title, legend))
			}
			values[legend] = s.value
		}
	}
	return values, errors.Join(errs...)
}

// awaitData waits until every query returns data.
func (v view) awaitData(t *testing.T) {
	t.Helper()
	queries := 0
	for _, p := range v.dashboard.Panels {
		eventually(t, func() error { _, err := v.show(p); return err })
		queries += len(p.Targets)
	}
	t.Logf("all %d queries return data", queries)
}

func (v view) checkVariables(t *testing.T, clusters ...string) {
	var names []string
	for _, variable := range v.dashboard.Templating.List {
		names = append(names, variable.Name)
		if variable.Type == "datasource" {
			continue
		}
		m := regexp.MustCompile(`^label_values\((.+), (\w+)\)$`).FindStringSubmatch(variable.Query)
		if m == nil {
			t.Fatalf("cannot evaluate %s", variable.Query)
		}
		values, err := get[[]string](v.prometheus, "label/"+m[2]+"/values", url.Values{"match[]": {m[1]}})
		if err != nil || !slices.Equal(values, clusters) {
			t.Errorf("the variable %s offers %q, want %q (%v)", variable.Name, values, clusters, err)
		}
	}
	if !slices.Equal(names, []string{"datasource", "cluster"}) {
		t.Errorf("the variables are %q", names)
	}
}

// figure is what a series of a panel should show, give or take a share of that value.
type figure struct {
	panel, legend   string
	want, tolerance float64
}

// awaitFigures waits until the key figures agree with the management API.
func (v view) awaitFigures(t *testing.T, running int) {
	t.Helper()
	eventually(t, func() error {
		figures, err := v.cluster.figures(t, running)
		return errors.Join(err, v.compare(t, figures...))
	})
}

// compare returns an error for each figure that the dashboard does not show.
func (v view) compare(t *testing.T, figures ...figure) (err error) {
	for _, f := range figures {
		i := slices.IndexFunc(v.dashboard.Panels, func(p panel) bool { return p.Title == f.panel && p.Type != "row" })
		if i < 0 {
			t.Fatalf("there is no panel %q", f.panel)
		}
		values, _ := v.show(v.dashboard.Panels[i]) // the panel's other series may be empty
		if got, ok := values[f.legend]; !ok || math.Abs(got-f.want) > f.want*f.tolerance {
			err = errors.Join(err, fmt.Errorf("%q shows %v, want %v for %q", f.panel, values, f.want, f.legend))
		}
	}
	return err
}

// figures returns the truth according to the management API.
func (c *cluster) figures(t *testing.T, running int) ([]figure, error) {
	type details struct{ Rate float64 }
	var overview struct {
		Objects struct{ Queues, Connections, Consumers float64 } `json:"object_totals"`
		Stats   struct {
			Publish details `json:"publish_details"`
			Deliver details `json:"deliver_get_details"`
		} `json:"message_stats"`
	}
	var held struct {
		Ready   float64 `json:"messages_ready"`
		Unacked float64 `json:"messages_unacknowledged"`
	}
	var queues []struct {
		Type     string
		Messages float64
	}
	leader, err := c.nodes.Leader()
	err = errors.Join(err, c.api.Get(t.Context(), adminapi.Path("queues"), &queues),
		c.api.Get(t.Context(), adminapi.Path("overview"), &overview),
		c.api.Get(t.Context(), adminapi.Path("queues", "/", "held"), &held))
	backlog := 0.0
	for _, q := range queues {
		if q.Type != "stream" {
			backlog += q.Messages
		}
	}
	size := len(c.nodes.HTTP())
	figures := []figure{
		{"Leader", c.nodes.HTTP()[leader], 1, math.Inf(1)}, // any term
		{"Nodes", c.nodes.HTTP()[leader], 3, 0},            // shown as "Leader"
		{"Ready nodes", "Ready nodes", float64(running), 0},
		{"Unreachable voters", "Unreachable voters", float64(size - running), 0},
		{"Queues", "Queues", overview.Objects.Queues, 0},
		{"Connections", "Connections", overview.Objects.Connections, 0},
		{"Consumers", "Consumers", overview.Objects.Consumers, 0},
		{"Messages", "Messages", backlog, 0},
		{"Most unacknowledged messages", "held (/)", held.Unacked, 0},
	}
	if size == 1 {
		return append(figures, figure{"Published", "Published", 0, 0}), err
	}
	if overview.Stats.Publish.Rate == 0 {
		err = errors.Join(err, errors.New("the management API reports no traffic"))
	}
	// The two sources sample at different times. Counting two nodes' values is far outside this.
	const tolerance = 0.25
	return append(figures,
		figure{"Most ready messages", "held (/)", held.Ready, 0},
		figure{"Published", "Published", overview.Stats.Publish.Rate, tolerance},
		figure{"Publishing", "Enqueued", overview.Stats.Publish.Rate, tolerance},
		figure{"Delivered", "Delivered", overview.Stats.Deliver.Rate, tolerance}), err
}
