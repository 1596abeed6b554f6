package docs

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
)

const upgradingPage = "docs/upgrading.md"

// versionRow matches a row of the table of versions, and captures its number and its highest level.
var versionRow = regexp.MustCompile(`(?m)^\| (\d+\.\d+\.\d+)(?:-dev)? \| \w+ \| (\d+) \|$`)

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
func TestUpgradingListsThisVersionAndItsLevel(t *testing.T) {
	page := readFiles(t, ".md")[upgradingPage]
	lastRow := fmt.Sprintf(`\n\| %s \| \w+ \| %d \|\n\n`, regexp.QuoteMeta(server.Version()), fsm.MaxFeatureLevel())
	if !regexp.MustCompile(lastRow).MatchString(page) {
		t.Errorf("the table of versions in %s does not end with version %s and level %d",
			upgradingPage, server.Version(), fsm.MaxFeatureLevel())
	}
}

func TestUpgradingHasOneRowOfLevelsForEachVersion(t *testing.T) {
	page := readFiles(t, ".md")[upgradingPage]
	first := 1
	for _, row := range versionRow.FindAllStringSubmatch(page, -1) {
		last, _ := strconv.Atoi(row[2])
		if last < first {
			continue // the version added no level
		}
		levels := fmt.Sprintf("%d to %d", first, last)
		if last == first {
			levels = row[2]
		}
		if want := fmt.Sprintf("| %s | %s | ", levels, row[1]); !strings.Contains(page, "\n"+want) {
			t.Errorf("the table of feature levels in %s has no row that begins with %q", upgradingPage, want)
		}
		first = last + 1
	}
	if got, want := first-1, int(fsm.MaxFeatureLevel()); got != want {
		t.Errorf("the versions in %s reach level %d, want %d", upgradingPage, got, want)
	}
}

// An operator who skips releases must be led to the notes of each one, wherever they are.
func TestUpgradingLinksToTheNotesOfEveryRelease(t *testing.T) {
	page := readFiles(t, ".md")[upgradingPage]
	for _, row := range versionRow.FindAllStringSubmatch(page, -1) {
		version := row[1]
		if version == strings.TrimSuffix(server.Version(), "-dev") {
			continue
		}
		if !strings.Contains(page, "\n* ["+version+"](") {
			t.Errorf("%s does not list the notes for upgrading from %s", upgradingPage, version)
		}
	}
}
