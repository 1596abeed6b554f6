package cli

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

// startWithStatusLogin forms a cluster of three whose status needs a login, and directs commands to it.
func startWithStatusLogin(t *testing.T) *localcluster.Nodes {
	t.Helper()
	t.Setenv(asProgram, "1")
	exe, err := os.Executable()
	must(t, err)
	all, err := localcluster.New(exe, t.TempDir(), 3, "--status-access=login")
	must(t, err)
	t.Cleanup(all.StopAll)
	must(t, all.StartAll())
	t.Setenv("WARREN_SERVERS", strings.Join(all.Servers(), ","))
	t.Setenv("WARREN_USER", builtInLogin)
	t.Setenv("WARREN_PASSWORD", builtInLogin)
	for _, address := range all.HTTP() {
		eventuallyPrints(t, "doctor --http "+address, "leads a cluster of 3")
	}
	return all
}

func TestNodeThatRestartsAloneExplainsWhyItShowsNoStatus(t *testing.T) {
	all := startWithStatusLogin(t)
	servers := all.Servers()
	for _, id := range []string{"n1", "n2", "n3"} {
		must(t, all.Kill(id))
	}
	must(t, all.Start("n3"))

	const cause = " is running, but cannot check the login without a leader"
	for line, want := range map[string][]string{
		"cluster status --timeout=200ms":              {servers[2] + cause, "no leader was found within", servers[0] + ": "},
		"doctor":                                      {servers[2] + cause, servers[0] + ": "},
		"doctor --http " + all.HTTP()[2]:              {all.HTTP()[2] + cause},
		"doctor --report " + t.TempDir() + "/bug.zip": {servers[2] + cause},
	} {
		printed := eventuallyPrints(t, line, append(want, "start the stopped nodes", "warren recover")...)
		if command, _, _ := strings.Cut(line, " --"); strings.Contains(printed, "warren "+command) {
			t.Errorf("warren %s advises running itself: %s", line, printed)
		}
	}
	eventuallyPrints(t, "list queues --timeout=200ms", "see warren cluster status")

	must(t, all.Start("n1"))
	eventuallyPrints(t, "cluster status --timeout=1m", " leads in term ")
}

// eventuallyPrints repeats a command until its two outputs have all wanted texts, and returns them.
func eventuallyPrints(t *testing.T, line string, want ...string) (printed string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	must(t, poll.Until(ctx, 100*time.Millisecond, func() error {
		out, failure, _ := try("", words(line)...)
		printed = out + failure
		for _, text := range want {
			if !strings.Contains(printed, text) {
				return fmt.Errorf("warren %s printed no %q: %s", line, text, printed)
			}
		}
		return nil
	}))
	return printed
}

func TestStatusKeepsTheHintAboutAWrongPort(t *testing.T) {
	node := startNode(t, anyPorts(t.TempDir())...)
	eventuallyPrints(t, "cluster status --timeout=500ms --servers "+node.http, "give the native address")
}

func TestEmptiedNodeDoesNotHideTheSurvivor(t *testing.T) {
	all := startWithStatusLogin(t)
	for _, id := range []string{"n1", "n2"} {
		must(t, all.Kill(id))
	}
	args := all.Processes()[0].Args
	must(t, os.RemoveAll(args[slices.Index(args, "--data-dir")+1]))
	must(t, all.Start("n1"))
	eventuallyPrints(t, "cluster status --timeout=200ms --servers "+all.Servers()[0], "not in a cluster yet")
	commands := []string{"cluster status --timeout=200ms", "doctor"}
	for _, line := range commands {
		eventuallyPrints(t, line, "start at least 1 of n1, n2", "warren recover")
	}

	must(t, all.Kill("n3"))
	must(t, all.Start("n3"))
	for _, line := range commands {
		eventuallyPrints(t, line, "not in a cluster yet", all.Servers()[2]+" is running, but", "warren recover")
	}
}
