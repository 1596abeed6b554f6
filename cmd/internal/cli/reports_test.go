package cli

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
)

// words splits a command line. Two single quotes stand for an empty word.
func words(line string) []string {
	list := strings.Fields(line)
	for i := range list {
		list[i] = strings.ReplaceAll(list[i], "''", "")
	}
	return list
}

// step is a command line, its exit status, and parts of its two outputs. An empty warning means that
// standard error stays empty.
type step struct {
	line         string
	status       int
	out, warning string
}

func runSteps(t *testing.T, steps ...step) {
	t.Helper()
	for _, s := range steps {
		out, warning, status := try("", words(s.line)...)
		if status != s.status || !strings.Contains(out, s.out) || !strings.Contains(warning, s.warning) ||
			(warning == "") != (s.warning == "") {
			t.Errorf("warren %s: got status %d, %q and %q; want %d, %q and %q",
				s.line, status, out, warning, s.status, s.out, s.warning)
		}
	}
}

// writerFunc is an output whose writes the test controls.
type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func runWithOutput(out io.Writer, line string) (failure string, status int) {
	var e strings.Builder
	status = Main(words(line), Streams{strings.NewReader(""), out, &e})
	return e.String(), status
}

func TestCommandsReportWhatHappened(t *testing.T) {
	node := startNode(t, anyPorts(t.TempDir())...)
	t.Setenv("WARREN_SERVERS", node.native)

	t.Run("no change", func(t *testing.T) {
		for _, line := range []string{"set user u --no-password", "set user u --tags management"} {
			runSteps(t, step{line: line, out: "ated user u"}, step{line: line, out: "nothing was changed"})
		}
		for _, line := range []string{"declare vhost v", "declare queue q --durable", "declare stream s", "declare exchange x --durable",
			"bind x q --key k", "bind x q --key k --argument a=1", "set policy p ^z max-length=1",
			"set policy p ^z max-length=2", "set policy p ^z max-length=2 --operator", "set limit max-queues 99",
			"set limit max-channels 9 --for-user u", "set permission u --read .*", "set topic-permission u x --read .*"} {
			runSteps(t, step{line: line}, step{line: line, warning: "nothing changed"})
		}
		runSteps(t, step{"unbind x q --key other", 0, "nothing was unbound", ""},
			step{"unbind x q --key k --argument a=2", 0, "nothing was unbound", ""},
			step{"cluster remove nosuch", 1, "", "nosuch"},
			step{"set limit max-channels 9 --for-user nosuch", 0, "set", "there is no user nosuch"})
		for line, done := range map[string]string{"unbind x q --key k": "unbound q", "delete queue s": "deleted queue",
			"delete limit max-queues": "removed", "delete limit max-channels --for-user u": "removed"} {
			runSteps(t, step{line: line, out: done}, step{line: line, out: "nothing was"})
		}
		runSteps(t, step{line: "delete exchange x", out: "deleted exchange"}, step{line: "delete exchange x", out: "nothing was"},
			step{line: "delete vhost v", out: "deleted"}, step{"delete vhost v", 1, "", "v"})
	})

	t.Run("ignored input", func(t *testing.T) {
		file := secretFile(t, `{"queues":[{"vhost":"/","name":"amq.gen-1"}]}`)
		runSteps(t, step{line: "set user app --no-password"},
			step{"set user app --password new", 2, "", "--new-password-file"},
			step{"set user app --password new --tags management", 2, "", "--new-password-file"},
			step{"set user app", 2, "", "--new-password-file"},
			step{"set user app --user guest --password guest", 2, "", "--new-password-file"},
			step{"list queues --password secret", 2, "", "--password requires --user"},
			step{"set user app --tags monitoring --vhost /", 2, "", "--vhost cannot limit"},
			step{"delete user app --vhost /", 2, "", "--vhost cannot limit"},
			step{"declare queue a --argument x-mesage-ttl=5000", 0, "declared", "write x-message-ttl"},
			step{"declare stream t --argument x-max-aeg=1h", 0, "declared", "write x-max-age"},
			step{"declare queue b --argument x-dead-letter-exchange=nosuch", 0, "declared", `"nosuch" does not exist`},
			step{"declare queue c --durable --argument x-dead-letter-exchange=amq.topic", 0, "declared", ""},
			step{"declare queue d --durable --argument x-queue-type=quorum --argument x-overflow=reject-publish-dlx",
				0, "declared", "drop-head"},
			step{line: "set vhost quorum --default-queue-type quorum"},
			step{"declare queue d --vhost quorum --durable --argument x-overflow=reject-publish-dlx", 0, "declared", "drop-head"},
			step{"declare exchange e --argument alternate-exchange=nosuch", 0, "declared", "does not exist"},
			step{"bind amq.headers a --argument x-macth=any", 0, "bound", "write x-match"},
			step{"set policy dlx ^z dead-letter-exchange=nosuch", 0, "set", "does not exist"},
			step{"peek a --truncate 5", 0, "", "--truncate"},
			step{"move a --to b --limit 0", 2, "", "--limit 0"},
			step{"redrive a --limit 0", 2, "", "--limit 0"},
			step{"definitions import " + file, 1, "except for 1 skipped", "skipped 1 of the entries"},
			step{line: "set permission app --vhost quorum --read .*"})
		for _, list := range []string{"permissions", "limits", "topic-permissions", "connections"} {
			warren(t, "", "set", "limit", "max-connections", "99")
			if out := warren(t, "", "list", list, "--vhost", "quorum"); strings.Contains(out, "/ ") {
				t.Errorf("list %s --vhost quorum shows another virtual host:\n%s", list, out)
			}
		}
		runSteps(t, step{line: "list permissions --vhost quorum", out: "app"},
			step{"list permissions --vhost nosuch", 1, "", "no virtual host nosuch"})
	})

	t.Run("export names what it omits", func(t *testing.T) {
		arguments := []string{"declare", "queue", "many", "--durable"}
		for i := range 300 {
			arguments = append(arguments, "--argument", strconv.Itoa(i)+"=1")
		}
		warren(t, "", arguments...)
		runSteps(t, step{"definitions export", 1, "warren_notes", `omits "many" in the queues`},
			step{line: "delete queue many"})
	})

	t.Run("missing tag", func(t *testing.T) {
		warren(t, "secret", "set", "user", "plain", "--new-password-file", "-")
		warren(t, "", "set", "permission", "plain", "--read", ".*")
		backup := "backup --to " + filepath.Join(t.TempDir(), "b")
		for _, line := range []string{backup, backup + " --http " + node.http, "definitions export", "set vhost w",
			"cluster remove n9", "cluster transfer-leader"} {
			runSteps(t, step{line + " --user plain --password secret", 1, "", "administrator tag"})
		}
		runSteps(t, step{"cursors list t --user plain --password secret", 1, "", "management tag"},
			step{line: "set user plain --tags management"}, step{line: "cursors list t --user plain --password secret"})
	})

	t.Run("count leaves later messages alone", func(t *testing.T) {
		for _, flags := range []string{"--count 1", "--count 1 --no-ack", "--count 300"} {
			warren(t, "", words("declare queue once --durable --argument x-queue-type=quorum")...)
			warren(t, "", words("publish '' once --body m --count 400")...)
			warren(t, "", words("consume once "+flags)...)
			if rest := warren(t, "", words("peek once --json --limit 0")...); strings.Contains(rest, `"delivery_count":1`) {
				t.Errorf("consume %s: a message that was not printed counts as delivered", flags)
			}
			warren(t, "", "delete", "queue", "once")
		}
	})

	t.Run("failing output", func(t *testing.T) {
		warren(t, "", words("declare queue kept")...)
		warren(t, "", words("publish '' kept --body m --count 3")...)
		full := writerFunc(func([]byte) (int, error) { return 0, errors.New("no space left") })
		for _, line := range []string{"get kept", "get kept --json", "consume kept", "consume kept --count 2", "peek kept",
			"peek kept --json", "backup --to -", "definitions export", "list queues", "list users --json", "cluster status",
			"declare queue kept", "delete queue nosuch", "health --http " + node.http, "completion bash",
			"tls init --dir " + filepath.Join(t.TempDir(), "tls")} {
			if failure, status := runWithOutput(full, line); status != 1 || !strings.Contains(failure, "no space left") {
				t.Errorf("warren %s: got status %d and %q for a full output", line, status, failure)
			}
		}
		runSteps(t, step{line: "consume kept --count 3 --wait 1m", out: "m\nm\nm\n"})
	})

	t.Run("slow output", func(t *testing.T) {
		warren(t, "", words("declare queue slow")...)
		warren(t, "", words("publish '' slow --body m")...)
		const timeout = 3 * time.Second
		slow := writerFunc(func(p []byte) (int, error) { <-time.After(timeout); return len(p), nil })
		if failure, status := runWithOutput(slow, "get slow --timeout "+timeout.String()); status != 0 {
			t.Errorf("got status %d and %q after the message was printed", status, failure)
		}
		runSteps(t, step{"get slow", 1, "", "empty"})
	})

	t.Run("shovels of a user", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "shovel.json")
		write := func(text string) {
			must(t, os.WriteFile(file, []byte(text), 0o600))
		}
		write(`{"users":[{"name":"mover","password":"p","tags":"administrator"}]}`)
		warren(t, "", "definitions", "import", file)
		write(`{"parameters":[{"vhost":"/","component":"shovel","name":"s","value":
			{"src-uri":"amqp://","src-queue":"from","dest-uri":["amqp://","amqp:///spare"],"dest-queue":"to"}}]}`)
		const login = " --user mover --password p"
		runSteps(t, step{line: "definitions import " + file + login},
			step{"set user mover --tags policymaker", 0, "", `shovel "s" in vhost "/" is stopped`},
			step{"set permission mover --read .*", 0, "", `shovel "s"`},
			step{"delete permission mover", 0, "", `shovel "s"`},
			step{line: "set user mover --tags administrator"},
			step{line: "declare vhost spare"},
			step{"delete vhost spare", 0, "deleted", `vhost "spare" was deleted`},
			step{"delete user mover" + login, 0, "deleted", `shovel "s"`})
	})

	t.Run("server stops during --wait", func(t *testing.T) {
		warren(t, "", words("publish '' slow --body m")...)
		stop := writerFunc(func(p []byte) (int, error) {
			if err := node.cmd.Process.Signal(os.Kill); err == nil {
				_ = node.cmd.Wait()
			}
			return len(p), nil
		})
		if failure, status := runWithOutput(stop, "consume slow --wait 1s --timeout 2s"); status != 1 {
			t.Errorf("got status %d and %q, as if the queue were empty", status, failure)
		}
	})
}

func TestDeletingGuestEndsAnonymousAccessUnlessItWasChosen(t *testing.T) {
	const deletion = "delete user guest --user guest --password guest --timeout 1m"
	t.Setenv("WARREN_SERVERS", startNode(t, anyPorts(t.TempDir())...).native)
	runSteps(t, step{deletion, 0, "deleted", ""}, step{"list queues", 1, "", "needs a login"})
	t.Setenv("WARREN_SERVERS", startNode(t, append(anyPorts(t.TempDir()), "--anonymous=any")...).native)
	runSteps(t, step{deletion, 0, "deleted", "--anonymous none"})
}

func TestLoginConflictsNameTheVariables(t *testing.T) {
	for _, kind := range []string{"PASSWORD", "TOKEN"} {
		t.Run(kind, func(t *testing.T) {
			if kind == "PASSWORD" {
				t.Setenv("WARREN_USER", "u")
			}
			t.Setenv("WARREN_"+kind, "secret")
			t.Setenv("WARREN_"+kind+"_FILE", "file")
			failsWith(t, "WARREN_"+kind+" and WARREN_"+kind+"_FILE", "list", "queues")
		})
	}
}

func TestSkippedMessagesFailTheCommand(t *testing.T) {
	node := nodeWithQueue(t)
	runLines(t, "declare queue to --durable")
	warren(t, "held\n1\n2\n3\n", "publish", "", "q")
	conn, err := client.Dial(t.Context(), []string{node.native})
	must(t, err)
	defer conn.Close(t.Context())
	ch, err := conn.Channel(t.Context())
	must(t, err)
	if d, err := ch.Get(t.Context(), "q", false); d == nil {
		t.Fatalf("got no message: %v", err)
	}
	runSteps(t, step{"move q --to to --dry-run", 0, "would move 3", ""},
		step{"move q --to to --limit 1", 0, "moved 1", ""},
		step{"move q --to-exchange amq.direct", 1, "skipped 2 unroutable", "3 selected messages were not moved"},
		step{"redrive q", 1, "unroutable", "3 selected messages were not moved"},
		step{"move q --to to --limit 3", 1, "moved 2", "1 selected messages were not moved"},
		step{"delete messages q --all", 1, "skipped 1 unacknowledged", "1 selected messages were not deleted"},
		step{"delete messages to --all", 0, "deleted 3", ""})
}
