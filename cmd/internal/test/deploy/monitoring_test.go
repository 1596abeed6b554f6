//go:build deploy && linux

package deploy

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

func TestMetricsPortIsScrapedButNotPublished(t *testing.T) {
	out, err := template(append(quick, "--set=serviceMonitor.enabled=true,service.type=LoadBalancer")...)
	check(t, err)
	for _, c := range []struct {
		object, text string
		want         bool
	}{
		{`StatefulSet metadata: name: "warren"`, `WARREN_METRICS_ADDR value: ":15692"`, true},
		{`StatefulSet metadata: name: "warren"`, "metrics, containerPort: 15692", true},
		{`Service metadata: name: "warren-headless"`, "metrics, port: 15692", true},
		{`ServiceMonitor metadata: name: "warren"`, "port: metrics", true},
		{`NetworkPolicy metadata: name: "warren"`, "port: 15692", true},
		{`Service metadata: name: "warren"`, "metrics", false},
	} {
		_, object, found := strings.Cut(strings.Join(strings.Fields(out), " "), "kind: "+c.object)
		object, _, _ = strings.Cut(object, " --- ")
		if !found || strings.Contains(object, c.text) != c.want {
			t.Errorf("in %s, the presence of %q is not %v: %s", c.object, c.text, c.want, object)
		}
	}
}

func TestChartInstallsTheAlertsAndTheDashboard(t *testing.T) {
	render := func(file, values string) (string, error) {
		return template(append(valuesFile(t, values), append(quick, "--namespace", "shop", "--show-only", "templates/"+file)...)...)
	}
	read := func(file string) string {
		text, err := os.ReadFile(repository + "/deploy/monitoring/" + file)
		check(t, err)
		return string(text)
	}
	const monitor = "serviceMonitor: {enabled: true}\n"

	out, err := render("servicemonitor.yaml", monitor)
	check(t, err)
	if !strings.Contains(strings.Join(strings.Fields(out), " "), `targetLabel: warren_cluster replacement: "shop/warren"`) {
		t.Errorf("the ServiceMonitor does not set the label warren_cluster:\n%s", out)
	}

	type ruleFile struct {
		Groups []struct {
			Rules []struct {
				Alert, Expr, For    string
				Labels, Annotations map[string]string
			}
		}
	}
	var source ruleFile
	check(t, yaml.Unmarshal([]byte(read("alerts.yml")), &source))
	for _, group := range source.Groups {
		for i, rule := range group.Rules {
			group.Rules[i].Expr = "(" + rule.Expr + ")\n" +
				`and on (warren_cluster) label_replace(vector(1), "warren_cluster", "shop/warren", "", "")`
		}
	}
	omitted := source.Groups[0].Rules[0].Alert
	source.Groups[0].Rules = source.Groups[0].Rules[1:]
	out, err = render("monitoring.yaml", monitor+"prometheusRule: {enabled: true, omit: ["+omitted+"]}")
	check(t, err)
	var installed struct{ Spec ruleFile }
	check(t, yaml.Unmarshal([]byte(out), &installed))
	if got, want := fmt.Sprint(installed.Spec), fmt.Sprint(source); got != want {
		t.Errorf("the PrometheusRule has\n%s\nwant\n%s", got, want)
	}
	_, err = render("monitoring.yaml", monitor+"prometheusRule: {enabled: true, omit: [Misspelled]}")
	wantError(t, err, "Misspelled")

	out, err = render("monitoring.yaml", "grafanaDashboard: {enabled: true}")
	check(t, err)
	var configMap struct{ Data map[string]string }
	check(t, yaml.Unmarshal([]byte(out), &configMap))
	if strings.TrimSpace(configMap.Data["warren.json"]) != strings.TrimSpace(read("dashboard.json")) {
		t.Error("the ConfigMap differs from dashboard.json")
	}
}
