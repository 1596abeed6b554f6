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

	t.Setenv("WARREN_SERVERS", "127.0.0.1:1")
	if parser, err := parserFor([]string{"serve"}, std); err != nil || len(parser.Model.Children) != len(full.Model.Children) {
		t.Errorf("with a variable of clients, the parser of serve lacks commands (error %v)", err)
	}
}

func TestVariablesOfOtherCommandsAreKnown(t *testing.T) {
	for name, want := range map[string]bool{"WARREN_DATA_DIR": true, "WARREN_SERVERS": true, "WARREN_SERVER": false} {
		if got := isKnownVariable(name, Streams{}); got != want {
			t.Errorf("%s is known: got %t, want %t", name, got, want)
		}
	}
}
