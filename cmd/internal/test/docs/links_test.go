package docs

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	link        = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	webAddress  = regexp.MustCompile(`https://[^)\s]+`)
	heading     = regexp.MustCompile(`(?m)^#+ (.+)$`)
	notInAnchor = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
)

// anchors returns the fragment identifiers that GitHub derives from a page's headings.
func anchors(page string) []string {
	var all []string
	for _, m := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(page, ""), -1) {
		title := notInAnchor.ReplaceAllString(strings.ToLower(m[1]), "")
		all = append(all, strings.ReplaceAll(title, " ", "-"))
	}
	return all
}

func TestLinksResolveAndEveryPageIsLinked(t *testing.T) {
	pages := readFiles(t, ".md")
	linked := map[string]bool{"README.md": true}
	for name, page := range pages {
		for _, m := range link.FindAllStringSubmatch(codeBlock.ReplaceAllString(page, ""), -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			file, anchor, _ := strings.Cut(m[1], "#")
			target := name
			if file != "" {
				target = path.Join(path.Dir(name), file)
				linked[target] = true
			}
			if _, err := fs.Stat(repository, target); err != nil {
				t.Errorf("%s links to %s: %v", name, m[1], err)
			} else if anchor != "" && !slices.Contains(anchors(pages[target]), anchor) {
				t.Errorf("%s links to %s, but %s has no such heading", name, m[1], target)
			}
		}
	}
	for name := range pages {
		if !linked[name] {
			t.Errorf("no page links to %s", name)
		}
	}
}

func TestPathsInPagesExist(t *testing.T) {
	quoted := regexp.MustCompile("(?:`| \\./)((?:" + strings.Join(sourceDirs, "|") + `)/[\w./-]*\w)`)
	for name, page := range readFiles(t, ".md") {
		for _, m := range quoted.FindAllStringSubmatch(page, -1) {
			if _, err := fs.Stat(repository, m[1]); err != nil {
				t.Errorf("%s mentions %s: %v", name, m[1], err)
			}
		}
	}
}

// withoutForeignLinks removes the links to other projects, which have docs directories of their own.
func withoutForeignLinks(text string) string {
	return webAddress.ReplaceAllStringFunc(text, func(target string) string {
		if !strings.Contains(target, "/warrenmq/") {
			return ""
		}
		return target
	})
}

func TestPagesAndRulesCitedInCodeExist(t *testing.T) {
	pages := readFiles(t, ".md")
	page := regexp.MustCompile(`(docs/[\w/-]+\.md)(?:#([\w-]+))?`)
	for name, source := range readFiles(t) {
		for _, m := range page.FindAllStringSubmatch(withoutForeignLinks(source), -1) {
			if cited, anchor := pages[m[1]], m[2]; cited == "" || anchor != "" && !slices.Contains(anchors(cited), anchor) {
				t.Errorf("%s cites %s, which does not exist", name, m[0])
			}
		}
	}
	rule := regexp.MustCompile(`\b[Rr]ules? (\d+)`)
	for name, source := range readFiles(t, ".go") {
		for _, m := range rule.FindAllStringSubmatch(source, -1) {
			if !strings.Contains(pages["docs/internals/invariants.md"], "\n"+m[1]+". **") {
				t.Errorf("%s cites %s, which is not in docs/internals/invariants.md", name, m[0])
			}
		}
	}
}

// The console links each problem to the anchor in its Runbook field. The tests of broker/diagnosis
// check the anchors that are not assigned as literals.
func TestProblemsLinkToTheRunbook(t *testing.T) {
	entries := anchors(readFiles(t, ".md")["docs/runbook.md"])
	field := regexp.MustCompile(`Runbook(?::| =) "([\w-]+)"`)
	for name, source := range readFiles(t, ".go") {
		for _, m := range field.FindAllStringSubmatch(source, -1) {
			if !slices.Contains(entries, m[1]) {
				t.Errorf("%s links to #%s, but docs/runbook.md has no such heading", name, m[1])
			}
		}
	}
}

// A link can reach only the first of two equal headings.
func TestHeadingsInTheManualAreUnique(t *testing.T) {
	for name, page := range readFiles(t, ".md") {
		all := anchors(page)
		for i, anchor := range all {
			if strings.HasPrefix(name, "docs/") && slices.Contains(all[:i], anchor) {
				t.Errorf("%s repeats the heading #%s", name, anchor)
			}
		}
	}
}
