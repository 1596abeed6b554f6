package cli

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/host/atomicfile"
	"github.com/warrenmq/warren/cmd/internal/host/doctor"
)

const (
	reportCPUSeconds   = 5
	maxReportPartBytes = 64 << 20
	binaryPart         = "application/octet-stream"
)

// reportPart is a response of a node that becomes a file of a bug report.
type reportPart struct{ file, path, contentType string }

// reportParts and cpuPart are all that a report takes from a node. None of these routes returns
// users, parameters or messages. Goroutines are listed without their arguments, which debug=2 would
// add, and a heap profile has only sizes and stacks.
var (
	reportParts = []reportPart{
		{"cluster.json", "/v1/cluster", "application/json"},
		{"diagnostics.json", "/v1/diagnostics", "application/json"},
		{"problems.json", "/v1/problems", "application/json"},
		{"events.json", "/v1/events", "application/json"},
		{"metrics.txt", "/metrics", "text/plain"},
		{"goroutines.txt", "/debug/pprof/goroutine?debug=1", "text/plain"},
		{"heap.pprof", "/debug/pprof/heap", binaryPart},
	}
	cpuPart = reportPart{"cpu.pprof", fmt.Sprint("/debug/pprof/profile?seconds=", reportCPUSeconds), binaryPart}
)

// urlTail matches a URL after its scheme, also in a JSON string. An error may quote a URL that has a
// secret in its user, path or query.
var urlTail = regexp.MustCompile(`://(?:[^\s"\\]|\\u[[:xdigit:]]{4})+`)

func withoutURLs(text []byte) []byte { return urlTail.ReplaceAllLiteral(text, []byte("://(omitted)")) }

// bugReport collects the file of warren doctor --report.
type bugReport struct {
	results  []diagnosis.Result
	settings []string
	timeout  time.Duration // for each response
	nodes    []string      // a line for each directory

	mu      sync.Mutex // guards the fields below
	files   map[string][]byte
	missing []string
}

func (b *bugReport) lacks(what string, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.missing = append(b.missing, fmt.Sprintf("%s: %v", what, err))
}

// reportedNodes returns the nodes that the flags name, and tells b of those that it cannot find.
func (d *doctorCommand) reportedNodes(ctx context.Context, login *credentials, remote, running bool, b *bugReport) (nodes []nodeClient) {
	if !remote && !running {
		b.lacks("status, metrics and profiles", errors.New("no node runs with these settings; see --http"))
		return nil
	}
	if !remote {
		return []nodeClient{ownNode(d.Config(nil, ""), login, d.TLS)}
	}
	var servers []string
	addresses, _ := d.givenHTTP() // checkRemote has validated both flags
	if len(addresses) == 0 {
		servers, _ = d.servers()
	}
	for _, address := range servers {
		ctx, cancel := context.WithTimeout(ctx, d.Timeout)
		status, err := client.StatusOf(ctx, address, append(login.options(), client.WithName("warren tool"))...)
		cancel()
		var advertised string
		if err == nil {
			advertised, err = ownHTTP(status)
		}
		if err != nil {
			b.lacks("the node at "+address, d.explainDial(err))
			continue
		}
		addresses = append(addresses, advertised)
	}
	for i, address := range addresses {
		if slices.Index(addresses, address) == i {
			nodes = append(nodes, nodeClient{address: address, login: *login,
				fallback: credentials{user: builtInLogin, password: builtInLogin}})
		}
	}
	return nodes
}

// collect asks all nodes at once. The CPU profile comes last, so that it does not show the other requests.
func (b *bugReport) collect(ctx context.Context, nodes []nodeClient) {
	b.files = map[string][]byte{}
	var all sync.WaitGroup
	for i, node := range nodes {
		dir := fmt.Sprintf("node%d/", i+1)
		b.nodes = append(b.nodes, dir+" is from "+node.address)
		all.Go(func() {
			var parts sync.WaitGroup
			for _, part := range reportParts {
				parts.Go(func() { b.add(ctx, node, dir, part, b.timeout) })
			}
			parts.Wait()
			b.add(ctx, node, dir, cpuPart, b.timeout+reportCPUSeconds*time.Second)
		})
	}
	all.Wait()
}

func (b *bugReport) add(ctx context.Context, node nodeClient, dir string, part reportPart, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	data, err := part.read(ctx, node)
	if err != nil {
		b.lacks(dir+part.file, err)
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.files[dir+part.file] = data
}

func (p reportPart) read(ctx context.Context, node nodeClient) ([]byte, error) {
	response, err := node.open(ctx, p.path)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if got := response.Header.Get("Content-Type"); !strings.HasPrefix(got, p.contentType) {
		return nil, fmt.Errorf("%s answered with %.60q instead of %s", node.address, got, p.contentType)
	}
	data, err := io.ReadAll(io.LimitReader(response.Body, maxReportPartBytes+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("incomplete response from %s: %w", node.address, err)
	case len(data) > maxReportPartBytes:
		return nil, fmt.Errorf("the response from %s exceeds %d MiB", node.address, maxReportPartBytes>>20)
	}
	return data, nil
}

// write creates the file, and fails if that lacks a part. Only the caller can supply the settings, so
// their absence is just a warning.
func (b *bugReport) write(path string, notices io.Writer) error {
	incomplete := len(b.missing)
	slices.Sort(b.missing)
	if len(b.settings) == 0 {
		b.lacks("settings.txt", errors.New("none were given; pass the node's flags, variables or --config"))
	} else {
		b.files["settings.txt"] = []byte(strings.Join(b.settings, "\n") + "\n")
	}
	summary := append([]string{fmt.Sprintf("Written at %s by warren %s (%s, %s/%s).", time.Now().UTC().Format(time.RFC3339),
		server.Version(), runtime.Version(), runtime.GOOS, runtime.GOARCH)}, b.nodes...)
	for _, part := range b.missing {
		summary = append(summary, "not collected: "+part)
		warn(notices, "not collected: "+part)
	}
	b.files["report.txt"] = []byte(strings.Join(summary, "\n") + "\n")
	b.files["doctor.json"], _ = json.MarshalIndent(doctor.Shareable(b.results), "", "  ") // cannot fail
	archive, err := zipReport(b.files)
	if err == nil {
		err = atomicfile.Replace(path, archive, 0o600)
	}
	switch {
	case err != nil:
		return fmt.Errorf("--report: %w", err)
	case incomplete > 0:
		return fmt.Errorf("wrote %s, but it is incomplete; see the warnings above", path)
	}
	return printLine(notices, "warren: wrote %s; it has the names of hosts, users and queues, but no secrets or messages", path)
}

func zipReport(files map[string][]byte) ([]byte, error) {
	var out bytes.Buffer
	archive := zip.NewWriter(&out)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		data := files[name]
		if !strings.HasSuffix(name, ".pprof") {
			data = withoutURLs(data)
		}
		file, err := archive.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: time.Now()})
		if err == nil {
			_, err = file.Write(data)
		}
		if err != nil {
			return nil, err
		}
	}
	err := archive.Close()
	return out.Bytes(), err
}
