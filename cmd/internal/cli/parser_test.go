package cli

import (
	"strings"
	"testing"

	"github.com/alecthomas/kong"
)

func TestParserOfOneCommandPrintsTheSameHelp(t *testing.T) {
	var out strings.Builder
	std := Streams{Out: &out, Err: &out}
	help := func(parser *kong.Kong, name string) string {
		out.Reset()
		command, err := kong.Trace(parser, []string{name})
		if err == nil {
			err = command.PrintUsage(false)
		}
		must(t, err)
		return out.String()
	}
	full, err := newParser(std)
	must(t, err)
	for _, command := range full.Model.Children {
		parser, err := parserFor([]string{command.Name}, std)
		must(t, err)
		if got, want := help(parser, command.Name), help(full, command.Name); got != want {
			t.Errorf("%s: got the help\n%s\nwant\n%s", command.Name, got, want)
		}
	}

	t.Setenv("WARREN_DATA_DIR", t.TempDir())
	if parser, err := parserFor([]string{"list"}, std); err != nil || len(parser.Model.Children) != len(full.Model.Children) {
		t.Errorf("with a variable of serve, the parser lacks commands (error %v)", err)
	}
}
