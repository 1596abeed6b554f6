package docs

import (
	"regexp"
	"strings"
	"testing"
)

const upgradingPage = "docs/upgrading.md"

// knownMentions lists, by page, the one mention of a level or release that is tolerated.
var knownMentions = map[string]string{
	"docs/architecture.md": "level 5",
	"docs/testing.md":      "0.1.0", // the release with which the client suites were run
}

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
			if m[1] != knownMentions[name] {
				t.Errorf("%s names %q, which belongs in %s", name, m[1], upgradingPage)
			}
		}
	}
}
