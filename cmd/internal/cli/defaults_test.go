package cli

import (
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/cmd/internal/test/docs"
)

// allFlags returns the flags of all commands.
func allFlags(t *testing.T) (flags []*kong.Flag) {
	parser, err := newParser(Streams{nil, io.Discard, io.Discard})
	must(t, err)
	_ = kong.Visit(parser.Model, func(node kong.Visitable, next kong.Next) error {
		if f, ok := node.(*kong.Flag); ok {
			flags = append(flags, f)
		}
		return next(nil)
	})
	return flags
}

// Default outputs hold keys, password hashes or messages.
func TestDefaultOutputsAreIgnored(t *testing.T) {
	outputs := []string{"warren.backup", "backup.json"} // the names in the manual's examples
	for _, f := range allFlags(t) {
		if name := path.Base(f.Default); strings.HasPrefix(name, "warren-") && !slices.Contains(outputs, name) {
			outputs = append(outputs, name)
		}
	}
	for file, anywhere := range map[string]string{".gitignore": "", ".dockerignore": "**/"} {
		text, err := os.ReadFile("../../../" + file)
		must(t, err)
		for _, name := range outputs {
			if !slices.Contains(strings.Fields(string(text)), anywhere+name) {
				t.Errorf("%s lacks %s", file, anywhere+name)
			}
		}
	}
}

// The Helm chart refuses a key under settings that is not in this file.
func TestChartSettingsReferenceIsCurrent(t *testing.T) {
	const file = "../../../deploy/helm/warren/files/settings.txt"
	var names []string
	for _, f := range allFlags(t) {
		for _, variable := range f.Envs {
			names = append(names, strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(variable, "WARREN_")), "_", "-")+"\n")
		}
	}
	want := strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), "")
	if *docs.Update {
		must(t, os.WriteFile(file, []byte(want), 0o644))
	}
	if got, err := os.ReadFile(file); err != nil || string(got) != want {
		t.Errorf("%s is out of date (%v); run go generate ./cmd/internal/cli", file, err)
	}
}
