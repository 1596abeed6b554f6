package cli

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

func TestRestoreSaysWhatItReplacesRemovesAndLeavesOut(t *testing.T) {
	node, path := startNode(t, anyPorts(t.TempDir())...), filepath.Join(t.TempDir(), "backup")
	on := func(command string, more ...string) []string {
		return append(append(strings.Fields(command), more...), "--servers", node.native, "--timeout", "1m")
	}
	restore := func(flags ...string) []string { return append(on("restore --quiet --from", path), flags...) }
	warren(t, "", on("declare queue q --durable --argument x-expires=3600000")...)
	warren(t, "", on("publish --body a --count 2", "", "q")...)
	warren(t, "", on("backup --to", path)...)
	failsWith(t, "not empty (messages: 2)", restore("--replace")...)
	warren(t, "", on("purge q")...)
	failsWith(t, "holds no messages: add --replace", restore()...)
	failsWith(t, "discards the 2 messages in this cluster's trash", restore("--replace")...)
	succeedsWith(t, "queue q in vhost /: messages 2", restore("--replace", "--continue-clock", "--yes")...)

	warren(t, "", on("declare exchange later --type x-delayed-message --argument x-delayed-type=direct")...)
	warren(t, "", on("bind later q --key q")...)
	warren(t, "", on("publish --body a --count 3 --header x-delay=1h", "later", "q")...)
	warren(t, "", on("publish --body a --header x-delay=1h", "later", "other")...)
	warren(t, "", on("backup --to", path)...)
	failsWith(t, "omit --replace", restore("--queue", "q", "--into", "new", "--replace")...)
	failsWith(t, "3 delayed messages were left out", restore("--queue", "q", "--into", "new")...)
}

func TestRestoreOfAFileHoldsAndNamesShovels(t *testing.T) {
	nodeWithQueue(t)
	path := filepath.Join(t.TempDir(), "backup")
	warren(t, "", "shovels", "set", "mover", "src-queue=q", "dest-queue=out")
	warren(t, "", "backup", "--to", path)

	target := " --timeout 1m --servers " + startNode(t, anyPorts(t.TempDir())...).native
	expectOutput(t, "restore --quiet --from "+path+target, 0, `shovel "mover" in vhost "/"`)
	expectOutput(t, "shovels list"+target, 0, "warren links release")
	expectOutput(t, "links release"+target, 0, "released")
}

func TestPromotionReplacesAClusterWithoutMessages(t *testing.T) {
	node := startNode(t, anyPorts(t.TempDir())...)
	on := func(args ...string) []string { return append(args, "--servers", node.native, "--timeout", "1m") }
	work, promote, done := t.TempDir(), filepath.Join(t.TempDir(), "promote"), make(chan string, 1)
	go func() {
		_, messages, _ := try("", on("restore", "--from", archiveFixture, "--identity-file", fixtureKey,
			"--standby", "--promote-file", promote, "--work-dir", work)...)
		done <- messages
	}()
	must(t, poll.Until(t.Context(), 10*time.Millisecond, func() error {
		if files, _ := os.ReadDir(work); len(files)+len(done) == 0 {
			return errors.New("the standby has not begun to load the archive")
		}
		return nil
	}))
	warren(t, "", on("declare", "queue", "early")...)
	must(t, os.WriteFile(promote, []byte("--replace\n"), 0o600))
	if messages := <-done; !strings.Contains(messages, "restored cluster") {
		t.Fatalf("the promotion failed: %s", messages)
	}
	if out := warren(t, "", on("list", "queues")...); strings.Contains(out, "early") || !strings.Contains(out, "orders") {
		t.Errorf("want only the archive's queues, got:\n%s", out)
	}
}

func TestRestoreDoesNotCountTheMessagesOfExclusiveQueues(t *testing.T) {
	source, path := nodeWithQueue(t), filepath.Join(t.TempDir(), "backup")
	conn, err := client.Dial(t.Context(), []string{source.native})
	must(t, err)
	defer conn.Close(t.Context())
	ch, err := conn.Channel(t.Context())
	must(t, err)
	_, err = ch.DeclareQueue(t.Context(), client.Queue{Name: "private", Exclusive: true})
	must(t, err)
	warren(t, "1\n2\n", "publish", "", "private")
	warren(t, "3\n", "publish", "", "q")
	warren(t, "", "backup", "--to", path)

	target := startNode(t, anyPorts(t.TempDir())...)
	out := expectOutput(t, "restore --timeout 1m --from "+path+" --servers "+target.native, 0, ", messages 1\n")
	if !strings.Contains(out, "2 messages of exclusive queues were not restored") {
		t.Errorf("got %q, want a warning", out)
	}
	expectOutput(t, "restore --queue private --into saved --timeout 1m --from "+path+" --servers "+target.native, 0, "messages 2")
}

func TestRestoredQueueKeepsTheDueTimesOfScheduledMessages(t *testing.T) {
	nodeWithQueue(t)
	path, due := filepath.Join(t.TempDir(), "backup"), time.Now().UTC().Truncate(time.Hour).Add(24*time.Hour+30*time.Minute)
	warren(t, "", "set", "policy", "due", "^q$", "deliver-at-header=eta")
	warren(t, "1\n2\n", "publish", "", "q", "--header", "eta="+due.Format(time.RFC3339))
	warren(t, "3\n", "publish", "", "q")
	warren(t, "", "backup", "--to", path)

	expectOutput(t, "restore --queue q --into saved --timeout 1m --from "+path, 0, "messages 3")
	expectOutput(t, "explain saved", 0, "1 ready, 2 scheduled")
	if out := warren(t, "", "peek", "saved", "--scheduled"); strings.Count(out, due.Format("2006-01-02T15:")) != 2 {
		t.Errorf("want two messages that are due at %v, got:\n%s", due, out)
	}
}
