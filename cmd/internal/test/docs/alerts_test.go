package docs

import (
	"io/fs"
	"regexp"
	"slices"
	"testing"
)

func TestAlertsLinkToTheRunbookAndAreListed(t *testing.T) {
	rules, err := fs.ReadFile(repository, "deploy/monitoring/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	pages := readFiles(t, ".md")
	linked := regexp.MustCompile(`(?s)- alert: (\w+).*?runbook_url: https://\S+/docs/runbook\.md#(\S+)`).
		FindAllStringSubmatch(string(rules), -1)
	listed := regexp.MustCompile(`(?m)^\| \[\**(Warren\w+)\**\]\(\.\./runbook\.md#(\S+)\)`).
		FindAllStringSubmatch(pages["docs/operate/monitoring.md"], -1)
	if len(linked) == 0 || len(linked) != len(listed) {
		t.Errorf("%d alerts link to the runbook, and docs/operate/monitoring.md lists %d", len(linked), len(listed))
	}
	for _, rule := range linked {
		alert, anchor := rule[1], rule[2]
		if !slices.Contains(anchors(pages["docs/runbook.md"]), anchor) {
			t.Errorf("%s links to #%s, but docs/runbook.md has no such heading", alert, anchor)
		}
		if !slices.ContainsFunc(listed, func(row []string) bool { return slices.Equal(row[1:], rule[1:]) }) {
			t.Errorf("docs/operate/monitoring.md does not list %s with a link to #%s", alert, anchor)
		}
	}
}
