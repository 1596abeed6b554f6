package cli

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// backupFixture was written in format 1 at feature level 4. Users have such files, so never
// regenerate it; add another for a new format or level.
const backupFixture = "testdata/format-1.backup"

func readTestFile(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	must(t, err)
	return string(b)
}

// checkFixtureState checks a cluster into which backupFixture, or a backup of it, was restored.
func checkFixtureState(t *testing.T, node *process) {
	t.Helper()
	as := func(user string) []string {
		return []string{"--servers", node.native, "--timeout", "1m", "--vhost", "shop", "--user", user, "--password", "test12"}
	}
	for command, parts := range map[string][]string{
		"list policies":      {"bounded", "max-length"},
		"list bindings":      {"events", "order.*"},
		"list permissions":   {"clerk", "^orders$"},
		"list users":         {"keeper", "administrator", "clerk"},
		"peek orders --json": {`"first"`, `"second"`, `"content_type":"text/plain"`, `"region":"eu"`, `"priority":3`},
	} {
		out := warren(t, "", append(strings.Fields(command), as("keeper")...)...)
		for _, part := range parts {
			if !strings.Contains(out, part) {
				t.Errorf("warren %s lacks %s:\n%s", command, part, out)
			}
		}
	}
	warren(t, "", append([]string{"peek", "orders"}, as("clerk")...)...)
	failsWith(t, "no configure permission", append([]string{"declare", "queue", "other"}, as("clerk")...)...)
}

func TestBackupAndRestore(t *testing.T) {
	first, second := startNode(t, anyPorts(t.TempDir())...), startNode(t, anyPorts(t.TempDir())...)
	on := func(node *process, args ...string) []string {
		return append(args, "--servers", node.native, "--timeout", "1m")
	}
	fixture := readTestFile(t, backupFixture)
	for content, want := range map[string]string{
		"":                       "it is empty",
		`{"users":[]}`:           "warren definitions import",
		fixture[:len(fixture)-1]: "truncated",
		strings.Replace(fixture, "second", "secund", 1): "corrupt at offset",
	} {
		path := secretFile(t, content)
		failsWith(t, want, "backup", "verify", path)
		for _, from := range []string{path, "-"} {
			_, failure, status := try(content, on(first, "restore", "--from", from)...)
			if status != 1 || !strings.Contains(failure, "nothing was restored") || !strings.Contains(failure, want) {
				t.Errorf("restore from %s: status %d, %q; want %q", from, status, failure, want)
			}
		}
	}
	warren(t, "", on(first, "restore", "--from", backupFixture)...)
	checkFixtureState(t, first)
	failsWith(t, "not empty (vhosts besides '/': 1", on(first, "restore", "--from", backupFixture)...)

	path := filepath.Join(t.TempDir(), "warren.backup")
	warren(t, "", on(first, "backup", "--to", path)...)
	if _, messages, status := try("", on(first, "backup", "--to", path)...); status != 0 ||
		!strings.Contains(messages, "backing up") || !strings.Contains(messages, "wrote "+path) {
		t.Errorf("replacing a backup: status %d, %q", status, messages)
	}
	if info, err := os.Stat(path); err != nil || runtime.GOOS != "windows" && info.Mode() != 0o600 {
		t.Errorf("got %v, %v; want mode 0600", info, err)
	}
	failsWith(t, "administrator", on(first, "backup", "--to", path, "--user", "clerk", "--password", "test12")...)
	failsWith(t, "administrator", on(first, "restore", "--from", path, "--user", "clerk", "--password", "test12")...)

	piped, messages, _ := try("", on(first, "backup", "--to", "-", "--quiet")...)
	if out := warren(t, piped, "backup", "verify", "-", "--json"); messages != "" || !strings.Contains(out, `"messages": 3`) {
		t.Errorf("want two queued messages and a delayed one: %s%s", out, messages)
	}
	warren(t, piped, on(second, "restore", "--from", "-")...)
	checkFixtureState(t, second)
}

func TestBackupUsageErrors(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	dir := t.TempDir()
	failsWith(t, "--to", "backup")
	failsWith(t, "--from", "restore")
	failsWith(t, "at least 1MiB", "backup", "--to", "-", "--rate", "5")
	failsWith(t, "all virtual hosts", "backup", "--to", "-", "--vhost", "shop")
	failsWith(t, "either --encrypt-to KEY or --no-encryption", "backup", "--to", "s3://bucket/file", "--s3-endpoint", "invalid")
	failsWith(t, "either --encrypt-to KEY or --no-encryption", "backup", "--to", "-", "--no-encryption", "--encrypt-to", "age1")
	failsWith(t, "add the name of the file", "backup", "--to", "s3://bucket", "--no-encryption", "--s3-endpoint", "http://127.0.0.1:1")
	failsWith(t, "cannot write "+dir+":", "backup", "--to", dir)
	missing := filepath.Join(dir, "missing", "file")
	failsWith(t, "cannot write "+missing+":", "backup", "--to", missing)
	failsWith(t, "exists and is not a Warren backup", "backup", "--to", secretFile(t, "notes"))
}

// fakeNode returns the address of an HTTP server.
func fakeNode(t *testing.T, handle http.HandlerFunc) string {
	server := httptest.NewServer(handle)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func TestFailedBackupKeepsTheEarlierFile(t *testing.T) {
	fixture := readTestFile(t, backupFixture)
	for response, want := range map[string]string{
		fixture[:len(fixture)/2]:                        "the node closed the connection",
		strings.Replace(fixture, "second", "secund", 1): "corrupt at offset",
		"<html>": "check --http",
	} {
		node := fakeNode(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, response) })
		path := secretFile(t, fixture)
		failsWith(t, want, "backup", "--to", path, "--http", node, "--quiet")
		if files, _ := os.ReadDir(filepath.Dir(path)); len(files) != 1 || readTestFile(t, path) != fixture {
			t.Errorf("after %q, the directory has changed: %v", want, files)
		}
	}
}

func TestRestoreWithoutAResponseHasAnUnknownOutcome(t *testing.T) {
	node := fakeNode(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			io.Copy(io.Discard, r.Body)
			panic(http.ErrAbortHandler)
		}
		io.WriteString(w, "[]")
	})
	failsWith(t, "outcome of the restore is unknown", "restore", "--from", backupFixture, "--http", node, "--quiet")
}

func TestBackupIsPacedAndShowsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 12 << 20
		var out strings.Builder
		paced := &pacedReader{ctx: t.Context(), from: bytes.NewReader(make([]byte, size)), rate: 1 << 20}
		began := time.Now()
		io.Copy(io.Discard, newProgress(&out, "backing up").track(paced, size))
		const want = "backing up 12 MiB\nbacking up: 5.1 MiB of 12 MiB (42%), 1.0 MiB/s\nbacking up: 10 MiB of 12 MiB (83%), 1.0 MiB/s\n"
		if took := time.Since(began); took.Round(time.Second) != 12*time.Second || out.String() != want {
			t.Errorf("took %v and printed:\n%s", took, &out)
		}
	})
}
