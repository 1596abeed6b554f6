package cli

import (
	"bytes"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/internal/remote/migrate"
)

func TestMigrateCommand(t *testing.T) {
	const queue, password = "jobs\x1b[2J", "p@ss/w:rd #1"
	passwordFile := filepath.Join(t.TempDir(), "password")
	must(t, os.WriteFile(passwordFile, []byte(password+"\n"), 0o600))
	from := startNode(t, append(anyPorts(t.TempDir()), "--default-user", "admin", "--default-password-file", passwordFile,
		"--anonymous", "loopback")...)
	to := startNode(t, anyPorts(t.TempDir())...)
	for _, name := range []string{queue, "full"} {
		warren(t, "", "declare", "queue", name, "--durable", "--servers", from.native)
		warren(t, "a\nb\n", "publish", "", name, "--servers", from.native)
	}
	warren(t, "", "declare", "queue", "full", "--durable", "--argument", "x-max-length=0", "--servers", to.native)
	run := func(want int, text string, flags ...string) string {
		t.Helper()
		out, failure, status := try("yes\n", append([]string{"migrate", "--servers", to.native,
			"--from", "http://admin@" + from.http, "--from-password-file", passwordFile}, flags...)...)
		if all := out + failure; status != want || !strings.Contains(all, text) || strings.Contains(all, "w:rd") ||
			strings.Contains(all, "\x1b") {
			t.Fatalf("%v: want status %d and %q, got %d:\n%s", flags, want, text, status, all)
		}
		return out
	}
	run(0, "4 messages in 2 queues", "--dry-run")
	run(2, "confirm it with --yes") // standard input is not a terminal
	run(1, `no vhost "other"`, "--yes", "--vhost", "other")
	if list := warren(t, "", "list", "queues", "--servers", to.native); strings.Contains(list, "jobs") {
		t.Fatalf("Warren was changed:\n%s", list)
	}
	run(0, "still at the source", "--definitions-only")
	run(1, `2 in queue "full" in vhost "/": the queue in Warren is full`, "--yes")

	warren(t, "", "delete", "queue", "full", "--servers", to.native)
	var outcome struct{ Result migrate.Result }
	if err := json.Unmarshal([]byte(run(0, "", "--yes", "--json")), &outcome); err != nil || outcome.Result.Moved != 2 {
		t.Fatalf("got %+v, %v", outcome, err)
	}
	if got := warren(t, "", "consume", queue, "--count", "2", "--servers", to.native); got != "a\nb\n" {
		t.Errorf("got the messages %q", got)
	}
}

func TestMigrateUsage(t *testing.T) {
	const from = "--from=http://u:secret@127.0.0.1:1"
	for want, args := range map[string][]string{
		"needs the source's":  {},
		"one source":          {from, "http://u:secret@127.0.0.1:1"},
		"--parallel 0":        {"http://u:secret@127.0.0.1:1", "--parallel=0"},
		"--from-amqp":         {"--from=amqp://u:secret@127.0.0.1:1"},
		"given twice":         {from, "--from-password=secret"},
		"needs the user":      {"--from=127.0.0.1:1", "--from-password=secret"},
		"from 1 to 65535":     {from, "--window=0"},
		"from 1 to 256":       {from, "--parallel=1000"},
		"repeat --only-vhost": {from, "--vhost=a", "--vhost=b"},
		"--from-ca":           {from, "--from-ca=" + os.DevNull},
		"together":            {from, "--follow", "--definitions-only"},
	} {
		_, failure, status := try("", append([]string{"migrate", "--servers=127.0.0.1:1"}, args...)...)
		if status != 2 || !strings.Contains(failure, want) || strings.Contains(failure, "secret") {
			t.Errorf("%v: want %q, got status %d: %s", args, want, status, failure)
		}
	}
}

func TestMigrateAsksBeforeDraining(t *testing.T) {
	for answer, want := range map[string]bool{"y\n": true, " YES\r\n": true, "\n": false, "no\n": false, "": false} {
		if err := askToDrain(t.Context(), strings.NewReader(answer), io.Discard, migrate.Plan{}); (err == nil) != want {
			t.Errorf("%q: got %v", answer, err)
		}
	}
}

func TestMigrateProgressOnATerminal(t *testing.T) {
	var screen bytes.Buffer
	p := &migrateProgress{w: &screen, terminal: true}
	p.Progress(migrate.Progress{Moved: 1, Left: 2, Active: 1})
	p.Notice("a\x1bb")
	line := "moved 1 messages, 2 left; 1 queues in progress, 0 waiting"
	if want := line + "\r" + strings.Repeat(" ", len(line)) + "\rwarren: warning: a\\x1bb\n"; screen.String() != want {
		t.Errorf("got %q, want %q", screen.String(), want)
	}
}
