package docs

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
)

const upgradingPage = "docs/upgrading.md"

// The manual describes a new cluster, so only one page needs the history of releases.
func TestOnlyUpgradingNamesLevelsAndReleases(t *testing.T) {
	pages := readFiles(t, ".md")
	releases := regexp.MustCompile(`(?m)^\| ([\d.]+) \| ([0-9a-f]{7,}) \|`).FindAllStringSubmatch(pages[upgradingPage], -1)
	if len(releases) == 0 {
		t.Fatalf("%s lists no release", upgradingPage)
	}
	patterns := []string{`levels?\s+\d+`, `commit\s+[0-9a-f]{7,}`}
	for _, release := range releases {
		patterns = append(patterns, `v?`+regexp.QuoteMeta(release[1]), release[2])
	}
	// A preceding dot excludes the end of an IP address.
	mention := regexp.MustCompile(`(?i)[^\w.](` + strings.Join(patterns, "|") + `)\b`)
	for name, page := range pages {
		if name == upgradingPage || name != "README.md" && !strings.HasPrefix(name, "docs/") {
			continue
		}
		for _, m := range mention.FindAllStringSubmatch(link.ReplaceAllString(page, ""), -1) {
			t.Errorf("%s names %q, which belongs in %s", name, m[1], upgradingPage)
		}
	}
}

// The rollback procedure takes its feature level from the table of versions.
func TestUpgradingListsThisVersionAndItsLevels(t *testing.T) {
	page := readFiles(t, ".md")[upgradingPage]
	lastRow := fmt.Sprintf(`\n\| %s \| \w+ \| %d \|\n\n`, regexp.QuoteMeta(server.Version()), fsm.MaxFeatureLevel())
	if !regexp.MustCompile(lastRow).MatchString(page) {
		t.Errorf("the table of versions in %s does not end with version %s and level %d",
			upgradingPage, server.Version(), fsm.MaxFeatureLevel())
	}
	for level := range fsm.MaxFeatureLevel() {
		if !strings.Contains(page, fmt.Sprintf("\n| %d | ", level+1)) {
			t.Errorf("the table of feature levels in %s lacks level %d", upgradingPage, level+1)
		}
	}
}
