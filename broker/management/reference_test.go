package management

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/auth"
)

//go:generate go test -run TestReferenceIsCurrent -update .

var update = flag.Bool("update", false, "rewrite the table in docs/reference/routes.md")

func TestReferenceIsCurrent(t *testing.T) {
	tags := map[auth.Role]string{auth.Management: "any tag", auth.Policymaker: "tag policymaker",
		auth.Monitoring: "tag monitoring", auth.Administrator: "tag administrator"}
	all := routes()
	slices.SortStableFunc(all, func(a, b route) int { return cmp.Compare(a.shape(), b.shape()) })
	want := "\n| Method | Path | Permission |\n|---|---|---|\n"
	for _, r := range all {
		if r.needs.onPath != nil && r.needs.text == "" {
			t.Errorf("the requirement of %s %s has no text", r.method, r.pattern)
		}
		want += fmt.Sprintf("| %s | `/api/%s` | %s |\n", r.method, r.pattern, cmp.Or(r.needs.text, tags[r.needs.role]))
	}

	const path, marker = "../../docs/reference/routes.md", "-->\n"
	page, err := os.ReadFile(path)
	intro, got, found := strings.Cut(string(page), marker)
	if *update && found {
		got, err = want, os.WriteFile(path, []byte(intro+marker+want), 0o644)
	}
	if err != nil || got != want {
		t.Errorf("%s is out of date (%v); run go generate in this package", path, err)
	}
}
