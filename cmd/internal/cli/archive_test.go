package cli

import (
	"bufio"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

// archiveFixture was written in format 1, for the key beside it. Users have such archives, so never
// regenerate it; add another for a new format or release.
const (
	archiveFixture = "testdata/archive-1"
	fixtureKey     = archiveFixture + ".key"
	// The queue orders held the messages 1 to 3 at that time. Then it was purged and got message 4.
	beforeFixturePurge = "2027-01-01T19:14:54Z"
)

// succeedsWith runs a command, and checks what it reports on standard error.
func succeedsWith(t *testing.T, want string, args ...string) {
	t.Helper()
	if _, messages, status := try("", args...); status != 0 || !strings.Contains(messages, want) {
		t.Fatalf("warren %v: status %d, %q; want %q", args, status, messages, want)
	}
}

func TestRestoreFromAnArchive(t *testing.T) {
	node := startNode(t, anyPorts(t.TempDir())...)
	on := func(args ...string) []string { return append(args, "--servers", node.native, "--timeout", "1m") }
	restore := func(args ...string) []string {
		return on(append([]string{"restore", "--quiet", "--from", archiveFixture, "--identity-file", fixtureKey}, args...)...)
	}
	if out := warren(t, "", "archive", "verify", archiveFixture, "--identity-file", fixtureKey); !strings.Contains(out, "valid archive") ||
		!strings.HasPrefix(out, warren(t, "", "archive", "list", archiveFixture)) {
		t.Errorf("got %s", out)
	}
	otherKey := filepath.Join(t.TempDir(), "key")
	warren(t, "", "archive", "keygen", otherKey)
	failsWith(t, "exists", "archive", "keygen", otherKey)
	failsWith(t, "another key", on("restore", "--quiet", "--from", archiveFixture, "--identity-file", otherKey)...)
	failsWith(t, "--identity-file", on("restore", "--quiet", "--from", archiveFixture)...)
	failsWith(t, "no archive", on("restore", "--from", t.TempDir())...)
	failsWith(t, "nearest later point", restore("--until", "2001-01-01T00:00:00Z")...)
	failsWith(t, "a number is a log index", restore("--until", "99999")...)
	failsWith(t, "no queue", restore("--queue", "other", "--into", "new")...)
	failsWith(t, "is a stream", restore("--queue", "events", "--into", "new")...)

	succeedsWith(t, "warren links release", restore("--standby", "--promote-file", secretFile(t, ""))...)
	failsWith(t, "not empty", restore()...)
	failsWith(t, "must name a new queue", restore("--queue", "orders", "--into", "orders")...)
	succeedsWith(t, "messages 3", restore("--queue", "orders", "--into", "new", "--until", beforeFixturePurge)...)
	if got := warren(t, "", on("consume", "new", "--count", "3")...) + warren(t, "", on("get", "orders")...); got != "1\n2\n3\n4" {
		t.Errorf("got %q", got)
	}
	succeedsWith(t, "released", on("links", "release")...)
	succeedsWith(t, "no shovels", on("links", "release")...)
}

func TestVerifyAnArchiveWithoutLog(t *testing.T) {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(archiveFixture)))
	logs, err := filepath.Glob(filepath.Join(dir, "*", "*", "*.log"))
	must(t, err)
	for _, name := range logs {
		must(t, os.Remove(name))
	}
	verify := []string{"archive", "verify", dir, "--identity-file", fixtureKey}
	if out, failure, status := try("", verify...); status != 1 || out != "" || !strings.Contains(failure, "pass --accept-no-log") {
		t.Errorf("status %d, %q, %q; want a failure that names the flag", status, out, failure)
	}
	if out := warren(t, "", append(verify, "--accept-no-log")...); !strings.Contains(out, "valid archive: bases 1, log objects 0") {
		t.Errorf("got %s", out)
	}
}

func TestVerifySaysWhatIsAffected(t *testing.T) {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(archiveFixture)))
	verify := []string{"archive", "verify", dir, "--quiet", "--identity-file", fixtureKey}
	failsWith(t, "could not verify", append(verify, "--work-dir", secretFile(t, ""))...)

	earlier := filepath.Join(dir, "3b88aa1b95a6a29d", "000000000000")
	must(t, os.Mkdir(earlier, 0o700))
	must(t, os.WriteFile(filepath.Join(earlier, "000000000001-9-20270101T000000.000Z-"+strings.Repeat("0", 64)+".backup"), nil, 0o600))
	_, failure, status := try("", verify...)
	if status != 1 || !strings.Contains(failure, "corrupt") || !strings.Contains(failure, "newest point can be restored") {
		t.Errorf("status %d, %q; want a failure that concerns only the earlier base", status, failure)
	}
}

func TestStandbyDoesNotPromoteOldData(t *testing.T) {
	node, dir, promote := startNode(t, anyPorts(t.TempDir())...), t.TempDir(), filepath.Join(t.TempDir(), "promote")
	must(t, os.CopyFS(dir, os.DirFS(archiveFixture)))
	late, err := filepath.Glob(filepath.Join(dir, "*", "*", "*-23-*.log"))
	must(t, err)
	for _, name := range late {
		must(t, os.Rename(name, name+".hidden"))
	}
	r, w := io.Pipe()
	status := make(chan int, 1)
	go func() {
		defer w.Close()
		status <- Main([]string{"restore", "--from", dir, "--identity-file", fixtureKey, "--standby", "--promote-file", promote,
			"--servers", node.native, "--timeout", "1m"}, Streams{strings.NewReader(""), io.Discard, w})
	}()
	lines := bufio.NewScanner(r)
	await := func(want string) {
		t.Helper()
		for lines.Scan() {
			if strings.Contains(lines.Text(), want) {
				return
			}
			t.Log(lines.Text())
		}
		t.Fatalf("the standby exited with %d before it logged %q", <-status, want)
	}
	await(`following the archive" index=21`)
	for _, name := range late {
		must(t, os.Rename(name+".hidden", name))
	}
	must(t, os.Rename(secretFile(t, "21"), promote))
	await("asks for index 21")
	must(t, os.Truncate(promote, 0))
	_, _ = io.Copy(io.Discard, r)
	if got := <-status; got != 0 {
		t.Fatalf("the promotion exited with %d", got)
	}
	if got := warren(t, "", "get", "orders", "--servers", node.native, "--timeout", "1m"); got != "4" {
		t.Errorf("got %q, want the newest message", got)
	}
}

func TestCutDownloadOfABackupResumes(t *testing.T) {
	var cuts atomic.Int32
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		whole := httptest.NewRecorder()
		http.ServeFile(whole, r, backupFixture)
		if r.Header.Get("Range") == "" {
			cuts.Add(1)
			whole.Body.Truncate(whole.Body.Len() / 2)
		}
		maps.Copy(w.Header(), whole.Header())
		w.WriteHeader(whole.Code)
		_, _ = whole.Body.WriteTo(w)
	}))
	defer store.Close()
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	node := startNode(t, anyPorts(t.TempDir())...)
	for _, command := range [][]string{{"backup", "verify"}, {"restore", "--quiet", "--servers", node.native, "--timeout", "1m", "--from"}} {
		warren(t, "", append(command, "s3://bucket/file", "--s3-endpoint", store.URL, "--s3-region", "here")...)
	}
	if cuts.Load() != 2 {
		t.Errorf("%d downloads were cut, want one for each command", cuts.Load())
	}
}

func TestEncryptedBackup(t *testing.T) {
	first, second := startNode(t, anyPorts(t.TempDir())...), startNode(t, anyPorts(t.TempDir())...)
	on := func(node *process, args ...string) []string {
		return append(args, "--servers", node.native, "--timeout", "1m")
	}
	succeedsWith(t, "messages 5, of which 1 expire", on(first, "restore", "--from", archiveFixture, "--identity-file", fixtureKey,
		"--until", beforeFixturePurge)...)
	warren(t, "", on(first, "links", "release")...)
	key, file := filepath.Join(t.TempDir(), "key"), filepath.Join(t.TempDir(), "backup")
	public := warren(t, "", "archive", "keygen", key)
	for range 2 {
		warren(t, "", on(first, "backup", "--to", file, "--encrypt-to", public)...)
	}
	content := readTestFile(t, file)
	if strings.Contains(content, "orders") {
		t.Error("the backup is not encrypted")
	}
	failsWith(t, "is encrypted", on(first, "backup", "--to", file)...)
	failsWith(t, "--identity-file", "backup", "verify", file)
	warren(t, content, "backup", "verify", "-", "--identity-file", fixtureKey, "--identity-file", key)
	succeedsWith(t, "messages 3", on(first, "restore", "--from", file, "--identity-file", key, "--queue", "orders", "--into", "new")...)
	must(t, os.WriteFile(file+".cut", []byte(content[:len(content)-1]), 0o600))
	failsWith(t, "nothing was restored", on(second, "restore", "--from", file+".cut", "--identity-file", key)...)
	succeedsWith(t, "that are held: 1", on(second, "restore", "--from", file, "--identity-file", key, "--hold-links")...)
}

func TestArchiveUsageErrors(t *testing.T) {
	const run, restore = "archive run --state-dir s --to ", "restore --from " + archiveFixture
	for command, want := range map[string]string{
		run + "a": "--no-encryption",
		run + "a --encrypt-to AGE-SECRET-KEY-1HIDDEN":       "public key",
		run + "a --no-encryption --base-every 0":            "at least 1s",
		run + "a --no-encryption --log-format xml":          "text or json",
		run + "s3:/a --no-encryption":                       "s3://BUCKET",
		restore + " --standby --promote-file no/dir":        "--promote-file",
		run + "gs://a --no-encryption":                      "s3://BUCKET",
		run + "s3://id:HID/HIDDEN@a --no-encryption":        "without a login",
		restore + " --identity-file AGE-SECRET-KEY-1HIDDEN": "name of a file",
		restore + " --until 2027-01-01T10:00:00":            "zone",
		restore + " --queue a":                              "together",
		restore + " --metrics-addr :1":                      "needs --standby",
		restore + " --standby":                              "together",
		restore + " --standby --promote-file a --until 1":   "newest point",
		"restore --until 5 --from " + backupFixture:         "need an archive",
	} {
		_, failure, status := try("", strings.Fields(command+" --servers 127.0.0.1:0")...)
		if status != 2 || !strings.Contains(failure, want) || strings.Contains(failure, "HIDDEN") {
			t.Errorf("%s: status %d, %q; want %q", command, status, failure, want)
		}
	}
}
