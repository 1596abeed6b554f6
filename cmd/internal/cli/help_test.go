package cli

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/alecthomas/kong"
)

var (
	// openingExamples matches the usage, the description, and then the examples.
	openingExamples = regexp.MustCompile(`^Usage: .+\n\n(?:.+\n)+\nExamples?:\n((?:\n|    .+\n)+)`)
	shellWord       = regexp.MustCompile(`'[^']*'|\S+`)
	flagInHelp      = regexp.MustCompile(`(?m)^ {2,6}(?:-[^h], )?--(?:\[no-\])?([\w-]+)`) // except --help
)

// These commands ignore SIGPIPE, so they see the failed write.
func TestHelpIntoAClosedPipeIsSilent(t *testing.T) {
	for _, command := range []string{"serve", "consume", "get"} {
		var message strings.Builder
		status := Main([]string{command, "--help"}, Streams{Out: failingOutput{syscall.EPIPE}, Err: &message})
		if status != exitPipeClosed || message.Len() > 0 {
			t.Errorf("%s: got status %d and message %q, want status %d and no message", command, status, &message, exitPipeClosed)
		}
	}
}

func TestHelpOfEveryCommand(t *testing.T) {
	t.Chdir(t.TempDir())
	must(t, os.WriteFile("warren.toml", nil, 0o600)) // --config is read during parsing
	parser, err := newParser(Streams{})
	must(t, err)
	unused := maps.Clone(examples)
	for pending := []*kong.Node{parser.Model.Node}; len(pending) > 0; pending = pending[1:] {
		command := pending[0]
		if command.Hidden {
			continue
		}
		pending = append(pending, command.Children...)
		delete(unused, command.Path())
		t.Run(command.FullPath(), func(t *testing.T) {
			help := warren(t, "", strings.Fields(command.Path()+" --help")...)
			checkExamples(t, command, help)
			checkFlagOrder(t, command, help)
		})
	}
	for path := range unused {
		t.Errorf("there is an example for %q, which is not a command", path)
	}
}

// checkExamples parses the examples as the help prints them, without running them.
func checkExamples(t *testing.T, command *kong.Node, help string) {
	block := openingExamples.FindStringSubmatch(help)
	if block == nil || !strings.Contains(block[1], "\n    warren ") {
		t.Fatalf("the help does not open with an example:\n%s", help)
	}
	for line := range strings.SplitSeq(block[1], "\n") {
		if len(line) > 80 {
			t.Errorf("%q has %d columns, want at most 80", line, len(line))
		}
	}
	for line := range strings.SplitSeq(strings.ReplaceAll(block[1], "\\\n", ""), "\n") {
		words := shellWord.FindAllString(line, -1)
		if len(words) == 0 || words[0] == "#" {
			continue
		}
		for i := range words {
			words[i] = strings.Trim(words[i], `'"`)
		}
		parser, err := parserFor(words[1:], Streams{})
		must(t, err)
		parsed, err := parser.Parse(words[1:])
		if err != nil {
			t.Errorf("%s: %v", line, err)
		} else if got := words[0] + " " + parsed.Selected().Path(); !strings.HasPrefix(got+" ", command.FullPath()+" ") {
			t.Errorf("%s: runs %s, want %s", line, got, command.FullPath())
		}
	}
}

// checkFlagOrder checks that the help lists every flag once, and the connection flags last.
func checkFlagOrder(t *testing.T, command *kong.Node, help string) {
	shared := strings.Fields("tls tls-ca tls-client-cert tls-client-key tls-server-name tls-client-key-password-file")
	if slices.ContainsFunc(command.Flags, func(f *kong.Flag) bool { return f.Name == "servers" }) {
		shared = append(shared, strings.Fields("servers http vhost user password password-file token token-file timeout")...)
	} else if command.Name != "health" && command.Name != "prepare-stop" {
		shared = nil
	}
	got, want := map[string]string{}, map[string]string{}
	own, connection, _ := strings.Cut(help, "\nConnection flags:\n")
	for section, text := range map[string]string{"own": own, "connection": connection} {
		for _, m := range flagInHelp.FindAllStringSubmatch(openingExamples.ReplaceAllString(text, ""), -1) {
			got[m[1]] += section
		}
	}
	for _, f := range command.Flags {
		if slices.Contains(shared, f.Name) {
			want[f.Name] = "connection"
		} else if !f.Hidden && f.Name != "help" {
			want[f.Name] = "own"
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("got the flags in the sections\n%v\nwant\n%v", got, want)
	}
}
