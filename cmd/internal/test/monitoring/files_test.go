package monitoring

import (
	"encoding/json"
	"image"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

const directory = "../../../../deploy/monitoring/"

type rule struct {
	Alert, Expr         string
	Labels, Annotations map[string]string
}

type panel struct {
	ID                       int
	Type, Title, Description string
	GridPos                  struct{ X, Y, W, H int }
	Datasource               struct{ UID string }
	FieldConfig              struct{ Defaults struct{ Unit string } }
	Targets                  []struct{ LegendFormat, Expr string }
}

type dashboard struct {
	Panels     []panel
	Templating struct {
		List []struct{ Name, Type, Query string }
	}
}

var check = proctest.Must

func read(t *testing.T, path string) []byte {
	t.Helper()
	text, err := os.ReadFile(path)
	check(t, err)
	return text
}

func readRules(t *testing.T) (rules []rule) {
	var file struct{ Groups []struct{ Rules []rule } }
	check(t, yaml.Unmarshal(read(t, directory+"alerts.yml"), &file))
	for _, group := range file.Groups {
		rules = append(rules, group.Rules...)
	}
	if len(rules) == 0 {
		t.Fatal("alerts.yml has no rules")
	}
	return rules
}

func readDashboard(t *testing.T) (d dashboard) {
	check(t, json.Unmarshal(read(t, directory+"dashboard.json"), &d))
	if len(d.Panels) == 0 {
		t.Fatal("dashboard.json has no panels")
	}
	return d
}

// ruleTests returns the paths of the files for promtool test rules.
func ruleTests(t *testing.T) []string {
	paths, err := filepath.Glob(directory + "tests/*.yml")
	check(t, err)
	return paths
}

var (
	notMetrics = regexp.MustCompile(`\b(by|on) \([^)]*\)|\[[^\]]*\]|, "[^"]*"|\w+\(|\b(and|or|unless|bool|offset|sum|max|count|group)\b`)
	selector   = regexp.MustCompile(`\b([a-z]\w*)(\{[^}]*\})?`)
)

// selectors returns the metric names in an expression, each with its label matchers.
func selectors(expr string) (all []struct{ metric, matchers string }) {
	for _, m := range selector.FindAllStringSubmatch(notMetrics.ReplaceAllString(expr, " "), -1) {
		all = append(all, struct{ metric, matchers string }{m[1], m[2]})
	}
	return all
}

func TestEveryAlertIsDescribedAndTested(t *testing.T) {
	fires, quiet := map[string]bool{}, map[string]bool{}
	for _, path := range ruleTests(t) {
		var file struct {
			Tests []struct {
				Cases []struct {
					Alertname string
					Expected  []struct{} `yaml:"exp_alerts"`
				} `yaml:"alert_rule_test"`
			}
		}
		check(t, yaml.Unmarshal(read(t, path), &file))
		for _, test := range file.Tests {
			for _, c := range test.Cases {
				if len(c.Expected) > 0 {
					fires[c.Alertname] = true
				} else {
					quiet[c.Alertname] = true
				}
			}
		}
	}
	for _, r := range readRules(t) {
		if severity := r.Labels["severity"]; severity != "critical" && severity != "warning" {
			t.Errorf("%s has the severity %q", r.Alert, severity)
		}
		for _, name := range []string{"summary", "description", "runbook_url"} {
			if r.Annotations[name] == "" {
				t.Errorf("%s has no %s", r.Alert, name)
			}
		}
		if !fires[r.Alert] || !quiet[r.Alert] {
			t.Errorf("%s needs a test in which it fires, and one in which it stays quiet", r.Alert)
		}
	}
}

func TestPanelsAreDescribedAndShowOneCluster(t *testing.T) {
	for _, p := range readDashboard(t).Panels {
		if p.Type == "row" {
			continue
		}
		if p.Description == "" || p.FieldConfig.Defaults.Unit == "" || len(p.Targets) == 0 || p.Datasource.UID != "${datasource}" {
			t.Errorf("%q needs a description, a unit, a query and the data source variable", p.Title)
		}
		for _, target := range p.Targets {
			for _, s := range selectors(target.Expr) {
				if !strings.Contains(s.matchers, `warren_cluster="$cluster"`) {
					t.Errorf("%q reads %s of all clusters", p.Title, s.metric)
				}
			}
		}
	}
}

func TestPanelsFitTheGrid(t *testing.T) {
	const columns = 24
	area := func(p panel) image.Rectangle {
		g := p.GridPos
		return image.Rect(g.X, g.Y, g.X+g.W, g.Y+g.H)
	}
	panels := readDashboard(t).Panels
	for i, p := range panels {
		if area(p).Empty() || area(p).Max.X > columns {
			t.Errorf("%q is at %v", p.Title, area(p))
		}
		for _, other := range panels[:i] {
			if p.ID == other.ID || area(p).Overlaps(area(other)) {
				t.Errorf("%q and %q overlap or have the same ID", p.Title, other.Title)
			}
		}
	}
}
