package docs

import (
	"regexp"
	"strings"
	"testing"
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
