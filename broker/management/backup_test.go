package management_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/backupfile"
)

// backlogMessages of 512 KiB exceed the buffers of a connection, so a client can stall a backup.
const backlogMessages = 6

func (w *world) fillBacklog() {
	w.root.Must("PUT", "/api/queues/%2F/backlog", `{"durable":true}`)
	body := fmt.Sprintf(`{"routing_key":"backlog","properties":{},"payload_encoding":"string","payload":%q}`,
		strings.Repeat("x", 512<<10))
	for range backlogMessages {
		w.root.Must("POST", "/api/exchanges/%2F/amq.default/publish", body)
	}
}

// beginBackup returns the unread body of a backup.
func (w *world) beginBackup(from *nodetest.Node) io.ReadCloser {
	w.t.Helper()
	return w.beginDownload(from, webtest.Root, "/api/backup")
}

func (w *world) beginDownload(from *nodetest.Node, user, path string) io.ReadCloser {
	w.t.Helper()
	response := w.get(from, user, path)
	w.t.Cleanup(func() { response.Body.Close() })
	if response.StatusCode != http.StatusOK {
		w.t.Fatalf("%s: %s", path, response.Status)
	}
	return response.Body
}

// get returns a response whose body has not been read.
func (w *world) get(from *nodetest.Node, user, path string) *http.Response {
	w.t.Helper()
	dial := w.Dialer("192.0.2.3")
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return dial(ctx, address) }}}
	response, err := client.Get("http://" + user + ":" + webtest.Password + "@" + from.HTTPAddr() + path)
	w.check(err)
	return response
}

func readBackup(r io.Reader) (fsm.ExportSummary, error) {
	file, err := backupfile.NewReader(r)
	if err != nil {
		return fsm.ExportSummary{}, err
	}
	return fsm.VerifyExport(file)
}

// tricklingReader waits before each read, and reads at most 256 KiB.
type tricklingReader struct {
	io.Reader
	pause time.Duration
	left  int
}

func (r *tricklingReader) Read(b []byte) (int, error) {
	if r.left == 0 {
		<-time.After(r.pause)
		r.left = 256 << 10
	}
	n, err := r.Reader.Read(b[:min(len(b), r.left)])
	r.left -= n
	return n, err
}

func TestSlowBackupSurvivesAPurgeAndALeaderChange(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.fillBacklog()
		bodies := []io.Reader{w.beginBackup(w.leader), w.beginBackup(w.followers[0])}
		w.root.Must("DELETE", "/api/queues/%2F/backlog/contents", "")
		w.check(w.leader.Broker().HandOver(t.Context()))
		for _, body := range bodies {
			s, err := readBackup(&tricklingReader{Reader: body, pause: 2 * time.Second})
			if err != nil || s.Messages != backlogMessages {
				t.Errorf("got %+v, %v", s, err)
			}
		}
		synctest.Wait()
		if n := w.log.Count("level=INFO", "audit=backup", "user=root", "messages=6"); n != 2 {
			t.Errorf("%d audit lines, want 2", n)
		}
	})
}

func TestBackupsAreLimitedAndReleased(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.fillBacklog()
		stalled, closed := w.beginBackup(w.leader), w.beginBackup(w.leader)
		w.root.Expect("GET", "/api/backup", "", 503, "already writing 2 backups")
		closed.Close()
		time.Sleep(time.Second)
		w.beginBackup(w.leader)
		time.Sleep(61 * time.Second)
		w.beginBackup(w.leader)
		w.beginBackup(w.leader)
		if _, err := readBackup(stalled); !errors.Is(err, backupfile.ErrTruncated) {
			t.Errorf("the stalled backup ended with %v", err)
		}
	})
}

func TestBackupReportsAShutdown(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.fillBacklog()
		body := w.beginBackup(w.followers[0])
		go w.followers[0].Stop()
		time.Sleep(time.Second)
		file, err := io.ReadAll(body)
		if err == nil {
			t.Error("the response appears complete to an HTTP client")
		}
		_, err = readBackup(bytes.NewReader(file))
		if !errors.Is(err, backupfile.ErrAborted) || !strings.Contains(err.Error(), "shutting down") {
			t.Errorf("got %v", err)
		}
	})
}

func TestBackupRefusals(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.PutUser("watcher", "monitoring")
		w.relayed.As("watcher").Expect("GET", "/api/backup", "", 401, "administrator")
		if w.log.Count("audit=backup", "user=watcher", "error=") != 1 {
			t.Error("the refusal is not in the audit log")
		}
		w.root.Expect("GET", "/api/backup?vhost=a", "", 400, "unknown query parameter")
		w.root.Expect("POST", "/api/restore?dry_run=true", "", 400, "unknown query parameter")
		w.root.Expect("HEAD", "/api/backup", "", 405, "")
		w.followers[1].Stop()
		w.leader.Stop()
		w.relayed.As(webtest.Root).Expect("GET", "/api/backup", "", 503, "leader")
	})
}

func TestRestoreThroughAFollower(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.fillBacklog()
		file, root := w.root.Must("GET", "/api/backup", "").Body, w.relayed.As(webtest.Root)
		w.root.Must("DELETE", "/api/queues/%2F/backlog", "")
		awaitEmpty := func() {
			t.Helper()
			w.Await("an empty cluster", func() bool { return root.Do("GET", "/api/restore", "").Status == 204 })
			w.Await("no queues", func() bool { return strings.TrimSpace(root.Do("GET", "/api/queues", "").Body) == "[]" })
		}
		at := strings.Index(file, "xxxxxxxx") // the refusal comes while the client is still sending
		for bad, want := range map[string]string{
			"":                            "it is empty",
			"{}":                          "definitions import",
			file[:len(file)-1]:            "truncated",
			file + "\n":                   "more data follows",
			file[:at] + "y" + file[at+1:]: "corrupt at offset",
		} {
			root.Expect("POST", "/api/restore", bad, 400, want)
			awaitEmpty()
		}

		stalled, more := io.Pipe()
		defer more.Close()
		go func() {
			more.Write([]byte(file[:len(file)/2]))
			<-time.After(30 * time.Second)
			root.Expect("GET", "/api/backup", "", 503, "a restore is in progress")
			root.Expect("GET", "/api/restore", "", 503, "a restore is in progress")
		}()
		if r := root.Stream("POST", "/api/restore", stalled); r.Status/100 != 4 || !strings.Contains(r.Body, "no data") {
			t.Errorf("stalled restore: %d %s", r.Status, r.Body)
		}
		awaitEmpty()

		// This takes longer than every timeout of an ordinary request.
		r := root.Stream("POST", "/api/restore", &tricklingReader{Reader: strings.NewReader(file), pause: 6 * time.Second})
		if r.Status != 200 || !strings.Contains(r.Body, `"messages":6`) {
			t.Errorf("slow restore: %d %s", r.Status, r.Body)
		}
		root.Expect("GET", "/api/queues/%2F/backlog", "", 200, `"messages":6`)
	})
}

func TestRestoreKeepsGroupsAndRoutesNothingAgain(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("PUT", "/api/queues/%2F/q", `{"durable":true,"arguments":{"x-group-key":"group"}}`)
		for _, body := range []string{"a1", "a2", "b1"} {
			w.root.Must("POST", "/api/exchanges/%2F/amq.default/publish", fmt.Sprintf(`{"routing_key":"q","payload":%q,
				"payload_encoding":"string","properties":{"delivery_mode":2,"headers":{"group":%q,"CC":["later"]}}}`, body, body[:1]))
		}
		w.root.Must("PUT", "/api/queues/%2F/later", `{"durable":true}`)
		file := w.root.Must("GET", "/api/backup", "").Body
		w.root.Must("DELETE", "/api/queues/%2F/q", "")
		w.root.Must("DELETE", "/api/queues/%2F/later", "")
		w.root.Expect("POST", "/api/restore", file, 200, `"messages":3`)
		w.Await("the restored queues", func() bool { return w.root.Do("GET", "/api/queues/%2F/later", "").Status == 200 })
		w.root.Expect("GET", "/api/queues/%2F/later", "", 200, `"messages":0`)
		w.leader, _ = w.Roles()
		s := w.connect(webtest.Root, "peer", "/")
		defer s.Close()
		for i, want := range []string{"a1", "b1", ""} {
			ch, err := s.Channel(uint32(i + 1))
			w.check(err)
			got := ""
			_, err = ch.Get(t.Context(), "q", false, func(d *broker.Delivery, _ uint64) { got = string(d.Message.Body) })
			w.check(err)
			if got != want {
				t.Errorf("channel %d got %q, want %q", i+1, got, want)
			}
		}
	})
}
