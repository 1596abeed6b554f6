package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/cmd/internal/test/docs"
)

func TestReferenceIsCurrent(t *testing.T) {
	var groups []string // in order of first appearance; a group's flags need not be adjacent
	rows := map[string]string{}
	for _, f := range kong.Must(new(Serve)).Model.Flags {
		if f.Group == nil {
			continue // --help has no group
		}
		group := f.Group.Title
		if rows[group] == "" {
			groups = append(groups, group)
		}
		env := "WARREN_" + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
		if len(f.Envs) != 1 || f.Envs[0] != env {
			t.Errorf("--%s reads %v, but the page documents %s", f.Name, f.Envs, env)
		}
		setting := "--" + f.Name
		if f.HasDefault {
			setting += "=" + f.Default
		}
		rows[group] += fmt.Sprintf("- `%s`: %s\n", setting, strings.ReplaceAll(f.Help, "*", `\*`))
	}
	var b strings.Builder
	for _, group := range groups {
		fmt.Fprintf(&b, "\n## %s\n\n%s", group, rows[group])
	}
	docs.CheckGenerated(t, "../../../../docs/reference/configuration.md", b.String())
}
