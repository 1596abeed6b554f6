package cli

import (
	"strings"
	"testing"
)

func TestHelpCommand(t *testing.T) {
	for _, command := range []string{"", "serve", "list", "set policy", "backup"} {
		if got := warren(t, "", strings.Fields("help "+command)...); got != warren(t, "", strings.Fields(command+" --help")...) {
			t.Errorf("help %s: got %s", command, got)
		}
	}
	expectOutput(t, "help help", 0, "Usage: warren <command>")
	expectOutput(t, "help purge -- q", 0, "Usage: warren purge")
	expectOutput(t, "help publish x --body", 0, "Usage: warren publish")
}

func TestWrongGuessesNameTheCommand(t *testing.T) {
	for line, want := range map[string]string{
		"status":                   "cluster status",
		"help cluster_status":      "cluster status",
		"list_queues name -p v":    "list queues",
		"-q -p v list_policies":    "list policies",
		"queues":                   "list queues",
		"queue ls":                 "list queues",
		"add_user ann s3cret":      "set user",
		"create queue q":           "declare queue",
		"clear_topic_permissions":  "delete topic-permission",
		"set_operator_policy":      "set policy --operator",
		"export_definitions":       "definitions export",
		"set_parameter shovel s":   "shovels set",
		"delete shovel s":          "shovels delete",
		"list upstreams":           "federation upstreams list",
		"cluster join":             "serve --join",
		"list_unresponsive_queues": "list queues",
	} {
		if out := expectOutput(t, line, 2, `"warren `+want+`"`); strings.Contains(out, "s3cret") {
			t.Errorf("the password is printed: %s", out)
		}
	}
	expectOutput(t, "stop_app", 2, "SIGTERM")
	expectOutput(t, "pubish", 2, `did you mean "publish"`)
}

func TestSuggestedCommandsExist(t *testing.T) {
	for suggestion := range otherNames {
		command, flag, _ := strings.Cut(suggestion, " --")
		expectOutput(t, "help "+command, 0, "--"+flag)
	}
}
