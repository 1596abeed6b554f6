package rabbitctl

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

var commandLines = map[string]string{
	"-q -n rabbit list_users -sq":                      "list_users [] map[formatter:table node:rabbit quiet: silent:]",
	"set_policy --priority -1 a b --apply_to=queues c": "set_policy [a b c] map[apply-to:queues formatter:table priority:-1]",
	"add_user -- a -p":                                 "add_user [a -p] map[formatter:table]",
	"delete_queue a --if-empty=false --formatter JSON": "delete_queue [a] map[formatter:json]",
	"add_user a --secret":                              "invalid option; put -- before a password that begins with a dash",
	"purge_queue a --if-empty":                         `invalid option "if-empty" for this command`,
	"purge_queue a -p":                                 "--vhost needs a value",
	"purge_queue a b":                                  "too many arguments",
	"set_permissions a b c":                            "not enough arguments",
	"ping -t soon":                                     "--timeout must be a number of seconds",
}

func read(args []string) (commandLine, error) {
	commands := commandsOf("rabbitmqctl")
	l, err := parseArgs(args, commands)
	if i := slices.IndexFunc(commands, func(c command) bool { return c.name() == l.command }); i >= 0 && err == nil {
		err = l.check(commands[i])
	}
	return l, err
}

func TestCommandLines(t *testing.T) {
	for line, want := range commandLines {
		l, err := read(strings.Fields(line))
		got := fmt.Sprint(l.command, " ", l.args, l.flags)
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}

func FuzzCommandLine(f *testing.F) {
	for line := range commandLines {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		args := strings.Split(line, " ")
		l, _ := read(args)
		for _, arg := range l.args {
			if !slices.Contains(args, arg) {
				t.Fatalf("the argument %q was changed", arg)
			}
		}
	})
}
