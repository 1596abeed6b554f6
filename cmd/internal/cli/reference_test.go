package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/cmd/internal/test/docs"
)

// reference builds docs/reference/cli.md.
type reference struct {
	strings.Builder
	shared []string // the help texts of the shared flags
}

func describeFlag(f *kong.Flag) string {
	name := "--" + f.Name
	switch {
	case f.HasDefault:
		name += "=" + f.Default
	case !f.IsBool():
		name += "=" + strings.TrimSuffix(f.FormatPlaceHolder(), ",...")
	}
	env := ""
	if len(f.Envs) > 0 {
		env = " (`" + strings.Join(f.Envs, "`, `") + "`)"
	}
	return fmt.Sprintf("- `%s`%s: %s\n", name, env, strings.ReplaceAll(f.Help, "*", `\*`))
}

// ownFlags lists the flags of commands once each, without shared flags and the settings of a node.
func (r *reference) ownFlags(t *testing.T, commands ...*kong.Node) string {
	var own []string
	for _, command := range commands {
		for _, f := range command.Flags {
			if f.Help == "" {
				t.Errorf("%s --%s has no help text", command.Path(), f.Name)
			}
			name := "`--" + f.Name + "`"
			if f.HasDefault {
				name = "`--" + f.Name + "=" + f.Default + "`"
			}
			isSetting := command.Name == "serve" || command.Name == "doctor" && f.Group != nil
			if !isSetting && !slices.Contains(r.shared, f.Help) && !slices.Contains(own, name) {
				own = append(own, name)
			}
		}
	}
	return strings.Join(own, " ")
}

func (r *reference) writeCommand(t *testing.T, command *kong.Node) {
	synopsis := command.Path()
	for _, arg := range command.Positional {
		synopsis += " " + arg.Summary()
	}
	fmt.Fprintf(r, "| `%s` | %s | %s |\n", synopsis, command.Help, r.ownFlags(t, command))
}

// writeList documents the subcommands of list in one row, because they are nearly identical.
func (r *reference) writeList(t *testing.T, command *kong.Node) {
	var kinds []string
	for _, child := range command.Children {
		kinds = append(kinds, child.Name)
	}
	fmt.Fprintf(r, "| `list <kind> [<filter>]` | List one of: %s. | %s |\n",
		strings.Join(kinds, ", "), r.ownFlags(t, command.Children...))
}

func TestReferenceIsCurrent(t *testing.T) {
	parser, err := newParser(Streams{})
	must(t, err)
	var r reference
	var shared strings.Builder
	for _, f := range kong.Must(new(target), kong.NoDefaultHelp()).Model.Flags {
		r.shared = append(r.shared, f.Help)
		shared.WriteString(describeFlag(f))
	}
	title := ""
	for _, command := range parser.Model.Leaves(true) {
		group := command.ClosestGroup()
		if group == nil || commandGroups[group.Key] == "" {
			t.Fatalf("%s is in none of commandGroups", command.Path())
		}
		if group.Title != title {
			title = group.Title
			fmt.Fprintf(&r, "\n## %s\n\n| Command | Purpose | Flags |\n|---|---|---|\n", title)
		}
		switch parent := command.Parent; {
		case parent.Name != "list":
			r.writeCommand(t, command)
		case command == parent.Children[0]:
			r.writeList(t, parent)
		}
	}
	docs.CheckGenerated(t, "../../../docs/reference/cli.md", r.String()+"\n## Shared flags\n\n"+shared.String())
}
