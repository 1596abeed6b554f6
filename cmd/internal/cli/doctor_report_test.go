package cli

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/json"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

// planted is part of every secret and message in these tests.
const planted = "pl4nted"

// runReport runs warren doctor --report, checks that the file is private and has nothing planted, and
// returns its unpacked files.
func runReport(t *testing.T, args ...string) (files map[string]string, notices string, status int) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "report.zip")
	_, notices, status = try("", append([]string{"doctor", "--timeout=1m", "--report", path}, args...)...)
	archive, err := zip.OpenReader(path)
	if err != nil {
		t.Fatalf("%v: %s", err, notices)
	}
	defer archive.Close()
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("got the file %v and %v, want mode 0600", info, err)
	}
	files = map[string]string{}
	for _, f := range archive.File {
		data, err := fs.ReadFile(archive, f.Name)
		must(t, err)
		if strings.HasSuffix(f.Name, ".pprof") {
			unpacked, err := gzip.NewReader(bytes.NewReader(data))
			must(t, err)
			data, err = io.ReadAll(unpacked)
			must(t, err)
		}
		files[f.Name] = string(data)
		if at := bytes.Index(data, []byte(planted)); at >= 0 {
			t.Errorf("%s has a secret: %.200q", f.Name, data[max(at-100, 0):])
		}
	}
	return files, notices, status
}

func expectReported(t *testing.T, files, want map[string]string) {
	t.Helper()
	for name, text := range want {
		if !strings.Contains(files[name], text) {
			t.Errorf("%s lacks %q: %.2000q", name, text, files[name])
		}
	}
}

func TestReportHasNoSecretsOrMessages(t *testing.T) {
	const password = planted + "-password"
	other := fakeNode(t, http.NotFound)
	settings := append(anyPorts(t.TempDir()), "--default-user=root", "--default-password="+password, "--memory=1GiB",
		"--anonymous=loopback",
		"--log-format=text", "--http-headers=X-Key:"+planted, "--otlp-endpoint=http://u:"+planted+"@"+other+"/?key="+planted,
		"--oauth-issuer=https://"+other, "--oauth-audience=warren", "--oauth-jwks-url=https://"+other+"/"+planted+"?a=1&key="+planted,
		"--oauth-client-id=console", "--oauth-client-secret="+planted, "--oauth-token-params=key="+planted)
	node := startNode(t, settings...)
	t.Setenv("WARREN_SERVERS", node.native)
	runLines(t, "declare queue q --durable", "publish '' q --body "+planted+" --header key="+planted+" --property correlation-id="+planted)
	must(t, os.Unsetenv("WARREN_SERVERS"))
	hash, uri := base64.StdEncoding.EncodeToString(bytes.Repeat([]byte("hash"), 9)), "amqp://u:"+planted+"@"+node.amqp
	for _, put := range [][2]string{
		{"users/ann", `{"password_hash":"` + hash + `","tags":""}`},
		{"users/watcher", `{"password":"` + password + `","tags":"monitoring"}`},
		{"parameters/federation-upstream/%2F/u", `{"value":{"uri":"` + uri + `"}}`},
		{"policies/%2F/p", `{"pattern":"^q$","definition":{"federation-upstream":"u"}}`},
		{"parameters/shovel/%2F/s", `{"value":{"src-uri":"` + uri + `","src-queue":"a","dest-uri":"amqp://","dest-queue":"q"}}`},
	} {
		request, err := http.NewRequest("PUT", "http://root:"+password+"@"+node.http+"/api/"+put[0], strings.NewReader(put[1]))
		must(t, err)
		response, err := http.DefaultClient.Do(request)
		must(t, err)
		if text, _ := io.ReadAll(response.Body); response.Body.Close() != nil || response.StatusCode >= 300 {
			t.Fatalf("PUT %s: %s: %s", put[0], response.Status, text)
		}
	}

	files, notices, _ := runReport(t, append(settings, "--http-addr", node.http)...)
	if !strings.Contains(notices, "warren: wrote ") || strings.Contains(notices, "not collected") {
		t.Errorf("the report is incomplete: %s", notices)
	}
	expectReported(t, files, map[string]string{"report.txt": node.http, "doctor.json": "leads a cluster of 1",
		"settings.txt": "memory = 1073741824 bytes", "node1/cluster.json": `"version"`, "node1/diagnostics.json": "open_files",
		"node1/problems.json": "signing keys", "node1/events.json": "leader_elected", "node1/metrics.txt": "warren_build_info",
		"node1/goroutines.txt": "goroutine profile", "node1/heap.pprof": "inuse_space", "node1/cpu.pprof": "nanoseconds"})
	for _, line := range []string{"default-password = (omitted)", `log-format = "text"`, `http-addr = "` + node.http} {
		expectReported(t, files, map[string]string{"settings.txt": line})
	}
	for name, text := range files {
		if strings.Contains(text, hash) || strings.HasSuffix(name, ".json") && !json.Valid([]byte(text)) {
			t.Errorf("%s has a password hash, or is invalid", name)
		}
	}

	files, notices, status := runReport(t, "--servers", node.native, "--user=watcher", "--password="+password)
	if status != 1 || !strings.Contains(notices, "incomplete") || !strings.Contains(notices, "not collected: node1/cpu.pprof") {
		t.Errorf("a monitoring user got status %d: %s", status, notices)
	}
	expectReported(t, files, map[string]string{"report.txt": "administrator", "node1/metrics.txt": "warren_build_info"})
}

func TestReportOmitsInvalidSettings(t *testing.T) {
	files, notices, status := runReport(t, append(anyPorts(t.TempDir()), "--timing="+planted, "--memory="+planted,
		"--advertise-amqp=u:"+planted+"@host:1", "--http-headers="+planted)...)
	if status != 1 || !strings.Contains(notices, "no node runs") {
		t.Errorf("got status %d: %s", status, notices)
	}
	expectReported(t, files, map[string]string{"doctor.json": "--timing: (omitted)", "report.txt": "no node runs",
		"settings.txt": "advertise-amqp = (omitted)"})
}

func TestReportNamesWhatItLacks(t *testing.T) {
	old := fakeNode(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/metrics":
			_, _ = io.WriteString(w, "<html>")
		case "/v1/events":
			w.Header().Set("Content-Type", "application/json")
			w.Header().Set("Content-Length", "9")
		default:
			http.NotFound(w, r)
		}
	})
	files, notices, _ := runReport(t, "--http", old)
	for _, text := range []string{"older release", `answered with "text/html`, "events.json: incomplete", "settings.txt: none"} {
		if !strings.Contains(notices, text) || !strings.Contains(files["report.txt"], text) || len(files) != 2 {
			t.Errorf("want %q and 2 files, got the notices %s and the files %q", text, notices, files)
		}
	}
	runSteps(t, step{"doctor --http " + old + " --report " + filepath.Join(t.TempDir(), "missing", "r.zip"), 1, "STATUS", "--report: "})
}

func FuzzWithoutURLs(f *testing.F) {
	f.Add("Get \"https://u:p@h/?a&b\": failed")
	f.Add("://\\\n")
	f.Fuzz(func(t *testing.T, text string) {
		encoded, _ := json.Marshal(text + " amqp://u:<&" + planted + "@host")
		if got := withoutURLs(encoded); !json.Valid(got) || bytes.Count(got, []byte(planted)) > strings.Count(text, planted) {
			t.Errorf("%s gives %s", encoded, got)
		}
	})
}

func TestCPUProfileEndsWithItsClientOrNode(t *testing.T) {
	node := nodeWithQueue(t)
	var requests sync.WaitGroup
	defer requests.Wait()
	statuses := make(chan int, 4)
	request := func(ctx context.Context, seconds string) int {
		r, _ := http.NewRequestWithContext(ctx, "GET", "http://guest:guest@"+node.http+"/debug/pprof/profile?seconds="+seconds, nil)
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			return 0
		}
		defer response.Body.Close()
		return response.StatusCode
	}
	// occupy starts two long profiles, and returns when one is refused because the other runs.
	occupy := func(ctx context.Context) {
		for range 2 {
			requests.Go(func() { statuses <- request(ctx, "300") })
		}
		if status := <-statuses; status != http.StatusConflict {
			t.Errorf("a second profile got status %d, want 409", status)
		}
	}
	ctx, leave := context.WithCancel(t.Context())
	occupy(ctx)
	leave()
	<-statuses
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for request(ctx, "1") != http.StatusOK {
		if !poll.Sleep(ctx, 50*time.Millisecond) {
			t.Fatal("the profile continues without its client")
		}
	}
	occupy(t.Context())
	if exit, status := node.stop(), <-statuses; exit != 0 || status != http.StatusServiceUnavailable {
		t.Errorf("the node exited with %d, and the profile got status %d; want 0 and 503", exit, status)
	}
}
