package docs

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

//go:generate go test -run TestAlertReferenceIsCurrent -update .

var alertRule = regexp.MustCompile(`(?s)^(\w+)\s+# Fires when ([^\n]+)\.\n.*?(?:for: (\w+)\s+)?` +
	`labels: \{severity: (\w+)\}.*runbook_url: https://\S+/docs/runbook\.md#(\S+)`)

// The tests of links and citations check the anchors, in the page and in the rules.
func TestAlertReferenceIsCurrent(t *testing.T) {
	rules := readFiles(t, ".yml")["deploy/monitoring/alerts.yml"]
	table := "\n| Alert | Severity | Fires when | For |\n|---|---|---|---|\n"
	for _, rule := range strings.Split(rules, "- alert: ")[1:] {
		m := alertRule.FindStringSubmatch(rule)
		if m == nil {
			t.Fatalf(`this alert lacks a "Fires when" comment, a severity or a link to the runbook: %s`, rule)
		}
		name, condition, duration, severity, anchor := m[1], m[2], m[3], m[4], m[5]
		table += fmt.Sprintf("| [%s](../runbook.md#%s) | %s | %s | %s |\n", name, anchor, severity, condition, duration)
	}
	CheckGenerated(t, "../../../../docs/reference/alerts.md", table)
}
