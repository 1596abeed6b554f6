package cli

import (
	"strings"
	"testing"
)

// A declaration warns if a restart deletes its object and no flag asked for that. Standard output does
// not depend on the warning.
func TestDeclaredObjectsSurviveARestart(t *testing.T) {
	flags := anyPorts(t.TempDir())
	node := startNode(t, flags...)
	t.Setenv("WARREN_SERVERS", node.native)
	warren(t, "", words("set vhost quorum --default-queue-type quorum")...)
	cases := []struct {
		kind, name, vhost, flags string
		survives, warns          bool
	}{
		{"queue", "q-plain", "/", "", true, false},
		{"queue", "q-plain", "/", "--durable", true, false},
		{"queue", "q-plain", "quorum", "", true, false},
		{"queue", "q-transient", "/", "--transient", false, false},
		{"queue", "q-transient", "/", "", false, true}, // exists already
		{"queue", "q-auto", "/", "--auto-delete", false, true},
		{"queue", "q-kept", "/", "--auto-delete --durable", true, false},
		{"queue", "q-kept", "/", "--auto-delete", true, false},
		{"stream", "s-plain", "/", "", true, false},
		{"exchange", "x-plain", "/", "", true, false},
		{"exchange", "x-transient", "/", "--transient", false, false},
		{"exchange", "x-transient", "/", "", false, true},
	}
	for _, c := range cases {
		out, warning, status := try("", append([]string{"declare", c.kind, c.name, "--vhost", c.vhost}, words(c.flags)...)...)
		warned := strings.Contains(warning, "will not survive a restart")
		if status != 0 || warned != c.warns || !strings.HasPrefix(out, "declared "+c.kind) || strings.Count(out, "\n") != 1 {
			t.Errorf("%+v: got status %d, output %q and warning %q", c, status, out, warning)
		}
	}
	expectOutput(t, "declare queue q-plain --transient", 1, "inequivalent arg 'durable'")
	expectOutput(t, "declare exchange x-transient --durable", 1, "inequivalent arg 'durable'")
	expectOutput(t, "declare queue q-both --durable --transient", 2, "--transient")
	for _, vhost := range []string{"/", "quorum"} {
		warren(t, "", words("publish '' q-plain --body transient --transient --vhost "+vhost)...)
		warren(t, "", words("publish '' q-plain --body default --vhost "+vhost)...)
	}

	node.stop()
	t.Setenv("WARREN_SERVERS", startNode(t, flags...).native)
	for _, c := range cases {
		list := warren(t, "", "list", "queues", "--vhost", c.vhost) + warren(t, "", "list", "exchanges", "--vhost", c.vhost)
		if strings.Contains(list, c.name) != c.survives {
			t.Errorf("%+v: after a restart, the vhost has:\n%s", c, list)
		}
	}
	runSteps(t, step{line: "get q-plain", out: "default"}, step{line: "get q-plain --vhost quorum", out: "transient"})
}
