package tidy

import (
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

// mappedPackages have a table of their parts in their README.
var mappedPackages = []string{"fsm", "broker", "broker/management", "cmd/internal/cli", "client", "cluster"}

func TestEachFileIsInOnePartOfItsReadme(t *testing.T) {
	for _, dir := range mappedPackages {
		patterns, used := filePatterns(t, dir), map[string]bool{}
		for _, s := range sources(t) {
			if s.dir() != dir || s.test() {
				continue
			}
			var matching []string
			for _, p := range patterns {
				if ok, _ := path.Match(p, path.Base(s.name)); ok {
					matching, used[p] = append(matching, p), true
				}
			}
			if len(matching) != 1 {
				t.Errorf("%s matches %q in the table of %s/README.md; list it once", s.name, matching, dir)
			}
		}
		for _, p := range patterns {
			if !used[p] {
				t.Errorf("%s/README.md lists %s, which matches no file", dir, p)
			}
		}
	}
}

var listedFile = regexp.MustCompile("[`[]([a-z0-9_*]+\\.go)")

// filePatterns returns the files and patterns in all columns but the first of a README's table.
func filePatterns(t *testing.T, dir string) (patterns []string) {
	text, err := os.ReadFile(path.Join(root, dir, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		_, files, _ := strings.Cut(line, " | ")
		for _, match := range listedFile.FindAllStringSubmatch(files, -1) {
			patterns = append(patterns, match[1])
		}
	}
	return patterns
}
