package cli

import (
	"regexp"
	"strings"
	"testing"
)

func TestUsageErrorsNameTheIntendedFlag(t *testing.T) {
	for line, want := range map[string]string{
		"list queues -u admin":       `-u, did you mean "--user"?`,
		"list queues -user admin":    `did you mean "--user"?`,
		"list queues -p shop":        `"--password" or "--vhost"?`,
		"list queues -V shop":        `did you mean "--vhost"?`,
		"list queues -z":             "unknown flag -z (see",
		"backup FILE":                `did you mean "--to FILE"?`,
		"restore FILE":               `did you mean "--from FILE"?`,
		"move a b":                   `did you mean "--to b"?`,
		"recover DIR":                `did you mean "--data-dir DIR"?`,
		"publish shop key text":      `did you mean "--body text"?`,
		"bind shop q k":              `did you mean "--key k"?`,
		"unbind shop q k":            `did you mean "--key k"?`,
		"backup --to a b":            "unexpected argument b (see",
		"set limit max-queues -2":    "a limit cannot be negative",
		"set limit max-bytes -500MB": "a limit cannot be negative",
		"declare queue -5":           "put -- before",
	} {
		expectOutput(t, line, 2, want)
	}
	expectOutput(t, "serve warren.toml", exitConfig, `did you mean "--config warren.toml"?`)
}

func TestHelpOpensWithWhatMostUsersNeed(t *testing.T) {
	for line, parts := range map[string][]string{
		"--help":         {"Run and check", "  serve ", "Send, read", "  publish ", "  recover ", "  chaos ", "  version "},
		"serve --help":   {"Examples:", "\nCommon flags", "--data-dir=", "--memory=", "\nCluster\n", "--timing=", "\nLDAP\n"},
		"declare --help": {"\nCommands:", "declare queue"},
	} {
		help := warren(t, "", strings.Fields(line)...)
		if !regexp.MustCompile("(?s)" + strings.Join(parts, ".*")).MatchString(help) {
			t.Errorf("warren %s does not print %q in this order:\n%s", line, parts, help)
		}
	}
}
