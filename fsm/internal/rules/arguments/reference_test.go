package arguments

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

//go:generate go test -run TestReference . -update

var update = flag.Bool("update", false, "rewrite the tables of docs/reference/queue-arguments.md")

const repository = "../../../../"

func read(t *testing.T, name string) string {
	text, err := os.ReadFile(repository + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The rows come from the code, except for the meaning of a setting that has an effect.
func TestReference(t *testing.T) {
	const name = "docs/reference/queue-arguments.md"
	page := read(t, name)
	meaning := func(setting string) string {
		m := regexp.MustCompile("(?m)^\\| `" + setting + "` \\|.*\\| (.+) \\|$").FindStringSubmatch(page)
		if m == nil {
			t.Errorf("%s does not say what %s means", name, setting)
			return ""
		}
		return m[1]
	}
	var arguments, keys string
	for _, a := range queueArguments {
		var types []string
		for bit, kind := range []string{"classic", "quorum", "stream"} {
			if a.types&(1<<bit) != 0 || a.isRecent() {
				types = append(types, kind)
			}
		}
		arguments += fmt.Sprintf("| `%s` | %s | %s |\n", a.name, strings.Join(types, ", "), meaning(a.name))
	}
	for _, k := range policyKeys {
		text, operator := "Like `x-"+k.name+"`.", "yes"
		if k.ignored != "" {
			text = "No effect: " + k.ignored + "."
		} else if findQueueArgument("x-"+k.name) == nil {
			text = meaning(k.name)
		}
		if k.scope.operator == neverAllowed {
			operator = "no"
		}
		keys += fmt.Sprintf("| `%s` | %s | %s |\n", k.name, operator, text)
	}
	prose := regexp.MustCompile("(?m)(^\\| `.*\n)+").Split(page, 3)
	if want := prose[0] + arguments + prose[1] + keys + prose[2]; *update {
		if err := os.WriteFile(repository+name, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if page != want {
		t.Errorf("%s is out of date; run go generate ./fsm/internal/rules/arguments", name)
	}
}

func TestCommandLineAndConsoleKnowTheSettingsThatHaveAnEffect(t *testing.T) {
	const views = "broker/internal/admin/webui/assets/views/"
	page, cli := read(t, "docs/reference/queue-arguments.md"), read(t, "cmd/internal/cli/arguments.go")
	arguments, keys := []string{pluginArgument}, []string{}
	for _, a := range queueArguments[1:] { // x-queue-type has a flag and a field of its own
		if !regexp.MustCompile("(?m)^\\| `" + a.name + "` .*No effect").MatchString(page) {
			arguments = append(arguments, a.name)
		}
	}
	for _, k := range policyKeys {
		if k.ignored == "" {
			keys = append(keys, k.name)
		}
	}
	for file, want := range map[string][]string{"queues/features.js": arguments, "policies/keys.js": keys} {
		var got []string
		for _, m := range regexp.MustCompile(`\{ key: '(.+?)'`).FindAllStringSubmatch(read(t, views+file), -1) {
			got = append(got, m[1])
			if !strings.Contains(cli, `"`+m[1]+`"`) && !strings.Contains(cli, `"x-`+m[1]+`"`) {
				t.Errorf("the command line does not know the type of %s", m[1])
			}
		}
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			t.Errorf("%s offers %q, want %q", file, got, want)
		}
	}
}
