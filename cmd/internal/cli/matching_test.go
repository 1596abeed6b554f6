package cli

import (
	"bytes"
	"strings"
	"sync"
	"testing"

	"github.com/warrenmq/warren/client"
)

func TestMatchingQueuesArePreviewedAndChanged(t *testing.T) {
	nodeWithQueue(t)
	for _, name := range []string{"tmp.a", "tmp.\x1b[2J/?", "TMP.b"} {
		warren(t, "", "declare", "queue", name)
	}
	warren(t, "", "declare", "queue", "tmp.log", "--durable", "--argument", "x-queue-type=stream")
	warren(t, "1\n2\n", "publish", "", "tmp.a")

	expectOutput(t, "delete queue --yes --matching ", 2, "expected the name of a queue")
	expectOutput(t, "delete queue --yes --matching ^", 2, "to select all queues")
	expectOutput(t, "delete queue --yes --matching tmp|", 2, "to select all queues")
	expectOutput(t, "delete queue --yes --matching (", 2, "missing closing )")
	expectOutput(t, "purge q --matching tmp", 2, "not both")
	expectOutput(t, "purge --matching tmp --vhost none --yes", 1, "none")
	expectOutput(t, "purge --matching none --yes", 0, "nothing was changed")
	out := expectOutput(t, "purge --matching ^tmp", 2, "2 queues to purge in virtual host /: 2 messages ready")
	if strings.Contains(out, "\x1b") || !strings.Contains(out, "streams: 1") || !strings.Contains(out, "add --yes") {
		t.Errorf("got the preview %q", out)
	}

	expectOutput(t, "pause --matching ^tmp --yes", 0, "paused 2 queues")
	expectOutput(t, "explain tmp.a", 0, "paused, 2 ready")
	expectOutput(t, "resume --matching ^tmp --yes", 0, "resumed 2 queues")
	expectOutput(t, "delete queue --matching ^tmp --if-empty --yes", 0, "deleted 2 queues")
	expectOutput(t, "purge --matching ^tmp --yes", 0, "purged 1 queue\n")
	expectOutput(t, "delete queue --matching . --if-empty --yes", 0, "deleted 3 queues")
}

// previewWriter calls then once the preview is complete.
type previewWriter struct {
	bytes.Buffer
	then func()
}

func (w *previewWriter) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(" in virtual host ")) {
		w.then()
	}
	return w.Buffer.Write(b)
}

func TestOnlyPreviewedQueuesAreChanged(t *testing.T) {
	nodeWithQueue(t)
	for _, name := range []string{"tmp.again", "tmp.gone", "tmp.plain"} {
		warren(t, "", "declare", "queue", name)
	}
	out := previewWriter{then: func() {
		for _, line := range []string{"delete queue tmp.again", "delete queue tmp.gone", "declare queue tmp.again", "declare queue tmp.new"} {
			warren(t, "", strings.Fields(line)...)
		}
	}}
	status := Main(strings.Fields("delete queue --matching ^tmp --yes"), Streams{strings.NewReader(""), &out, &out})
	for _, want := range []string{"declared again", "tmp.gone: it no longer exists", "deleted 1 of 3 queues"} {
		if status != 1 || !strings.Contains(out.String(), want) {
			t.Errorf("got status %d and %q, want 1 and %q", status, &out.Buffer, want)
		}
	}
	expectOutput(t, "explain tmp.again", 0, "0 ready")
	expectOutput(t, "explain tmp.new", 0, "0 ready")
	expectOutput(t, "explain tmp.plain", 1, "no queue")
}

func TestMatchingQueuesNeedPermissions(t *testing.T) {
	node := nodeWithQueue(t)
	warren(t, "", "declare", "queue", "q2")
	warren(t, "test12\n", "set", "user", "ops", "--tags", "management", "--new-password-file", "-")
	warren(t, "", "set", "permission", "ops", "--configure", "^q2$", "--write", "^$", "--read", "^$")
	t.Setenv("WARREN_PASSWORD", "test12")
	expectOutput(t, "delete queue --matching q --yes --user ops --http "+node.http, 1, "deleted 1 of 2 queues")
	expectOutput(t, "purge --matching q --yes --user ops --http "+node.http, 1, "purged 0 of 1 queue;")
}

func TestMatchingSparesMessagesNewerThanThePreview(t *testing.T) {
	nodeWithQueue(t)
	for _, c := range []struct {
		command, want, left string
		status              int
	}{
		{"purge", "queue q: kept 2 messages that arrived after the preview", "2 ready", 0},
		{"delete queue", "is kept, because 2 of its messages arrived after the preview", "5 ready", 1},
	} {
		warren(t, "old\n", "publish", "", "q")
		out := previewWriter{then: sync.OnceFunc(func() { warren(t, "1\n2\n", "publish", "", "q") })}
		status := Main(strings.Fields(c.command+" --matching ^q --yes"), Streams{strings.NewReader(""), &out, &out})
		if status != c.status || !strings.Contains(out.String(), c.want) {
			t.Errorf("got status %d and %q, want %d and %q", status, &out.Buffer, c.status, c.want)
		}
		expectOutput(t, "explain q", 0, c.left)
	}
}

func TestIfEmptyCountsUnacknowledgedMessages(t *testing.T) {
	node := nodeWithQueue(t)
	warren(t, "job\n", "publish", "", "q")
	conn, err := client.Dial(t.Context(), []string{node.native})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	ch, err := conn.Channel(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if d, err := ch.Get(t.Context(), "q", false); d == nil {
		t.Fatalf("got no message: %v", err)
	}
	expectOutput(t, "delete queue --matching ^q --if-empty --yes", 0, "skipping the matches that are not empty: 1")
	expectOutput(t, "delete queue q --if-empty", 1, "not empty")
}

func TestPauseNamesTheTTLAndTheLengthLimit(t *testing.T) {
	nodeWithQueue(t)
	runLines(t, "declare queue bounded --argument x-message-ttl=60000", "set policy short ^bounded max-length=50")
	const want = "even while the queue is paused, its messages expire after 60000 ms (message-ttl), " +
		"and it drops its oldest messages beyond a length of 50 (max-length)"
	expectOutput(t, "pause bounded", 0, want)
	expectOutput(t, "pause --matching . --yes", 0, "queue bounded: "+want)
	for _, line := range []string{"pause q", "resume bounded"} {
		if out := expectOutput(t, line, 0, "queue"); strings.Contains(out, "warning") {
			t.Errorf("%s: got %q", line, out)
		}
	}
}
