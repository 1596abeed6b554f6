//go:build deploy

package monitoring

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// patience limits every wait.
const patience = 2 * time.Minute

var httpClient = &http.Client{Timeout: patience}

var eventually = proctest.Poller{Timeout: patience, Interval: 250 * time.Millisecond}.Eventually

// knownLint is promtool's objection to a name that RabbitMQ chose.
const knownLint = `rabbitmq_unreachable_cluster_peers_count non-histogram and non-summary metrics should not have "_count" suffix`

func promtool(t *testing.T, input io.Reader, args ...string) {
	t.Helper()
	cmd := exec.Command("promtool", args...)
	cmd.Stdin = input
	if out, err := cmd.CombinedOutput(); err != nil && strings.TrimSpace(string(out)) != knownLint {
		t.Errorf("%s: %v\n%s", cmd, err, out)
	}
}

// prometheus is the address of a running server.
type prometheus string

// startPrometheus runs the example configuration with shorter intervals and the clusters as targets.
// The last cluster gets an archiver and a standby.
func startPrometheus(t *testing.T, rulesFile string, clusters ...*cluster) prometheus {
	rules, err := filepath.Abs(rulesFile)
	check(t, err)
	example := string(read(t, directory+"prometheus.yml"))
	head, _, found := strings.Cut(example, "- targets:")
	if !found {
		t.Fatal("prometheus.yml has no targets")
	}
	config := strings.NewReplacer("15s", "1s", "- alerts.yml", "- "+strconv.Quote(rules)).Replace(head)
	for _, c := range clusters {
		config += fmt.Sprintf("- {targets: ['%s'], labels: {warren_cluster: %s}}\n      ", strings.Join(c.nodes.HTTP(), "', '"), c.name)
	}
	last, store := clusters[len(clusters)-1], t.TempDir()
	archiver := last.startWithMetrics(t, "archive", "run", "--to", store, "--state-dir=state", "--no-encryption")
	standby := startCluster(t, "empty", 1).startWithMetrics(t, "restore", "--from", store, "--standby", "--promote-file=promote", "--work-dir=.")
	config += fmt.Sprintf("- {targets: ['%s'], labels: {warren_archive: %s}}\n", archiver, last.name)
	config += fmt.Sprintf("      - {targets: ['%s'], labels: {warren_standby: %s}}\n", standby, last.name)
	dir := t.TempDir()
	check(t, os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(config), 0o600))
	address, err := loopback.Addresses(1)
	check(t, err)
	server := &localcluster.Process{Name: "prometheus", Path: "prometheus", Dir: dir,
		Args: []string{"--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address=" + address[0]}}
	check(t, server.Start())
	t.Cleanup(func() { _ = server.Kill() })
	p := prometheus(address[0])
	eventually(t, func() error {
		if server.Ended() {
			t.Fatal(server.ExitError())
		}
		_, err := p.query("up")
		return err
	})
	return p
}

// get decodes the data of a response of the HTTP API.
func get[T any](p prometheus, path string, query url.Values) (T, error) {
	var body struct {
		Data  T
		Error string
	}
	response, err := httpClient.Get("http://" + string(p) + "/api/v1/" + path + "?" + query.Encode())
	if err != nil {
		return body.Data, err
	}
	defer response.Body.Close()
	if err = json.NewDecoder(response.Body).Decode(&body); err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %v: %s", path, query, body.Error)
	}
	return body.Data, err
}

type sample struct {
	labels map[string]string
	value  float64
}

// query evaluates an expression now. It fails unless there are samples and all of them are finite.
func (p prometheus) query(expr string) (samples []sample, err error) {
	data, err := get[struct {
		Result []struct {
			Metric map[string]string
			Value  [2]json.RawMessage
		}
	}](p, "query", url.Values{"query": {expr}})
	if err == nil && len(data.Result) == 0 {
		err = fmt.Errorf("no data for %s", expr)
	}
	for _, r := range data.Result {
		value, err := strconv.ParseFloat(strings.Trim(string(r.Value[1]), `"`), 64)
		if err != nil || math.IsNaN(value) || math.IsInf(value, 0) {
			return nil, fmt.Errorf("%s is %s for %v", expr, r.Value[1], r.Metric)
		}
		samples = append(samples, sample{r.Metric, value})
	}
	return samples, err
}

// timingAlerts can be true of a healthy cluster on a busy machine. Each is ignored if its query,
// which shows the cause, returns data.
var timingAlerts = map[string]string{
	"WarrenDiskStalled":       `warren_disk_stalls_total > 0 or warren_disk_stalled > 0`,
	"WarrenSlowConfirms":      `warren_commit_seconds_count > ignoring (le) warren_commit_seconds_bucket{le="0.5"}`,
	"WarrenFrequentElections": `warren_raft_elections_total > 3`,
}

// awaitAlerts waits until every rule has been evaluated without an error, and exactly the wanted
// alerts are pending or firing. Each is a name, a cluster, and an instance or queue if it has one.
func (p prometheus) awaitAlerts(t *testing.T, want ...string) {
	t.Helper()
	slices.Sort(want)
	since := time.Now()
	eventually(t, func() error {
		data, err := get[struct {
			Groups []struct {
				Rules []struct {
					Name, Health, LastError string
					LastEvaluation          time.Time
					Alerts                  []struct{ Labels map[string]string }
				}
			}
		}](p, "rules", nil)
		if err != nil || len(data.Groups) == 0 {
			return fmt.Errorf("no rules are loaded: %v", err)
		}
		var got []string
		for _, group := range data.Groups {
			for _, r := range group.Rules {
				if r.Health != "ok" || r.LastEvaluation.Before(since) {
					return fmt.Errorf("%s has not been evaluated: %s", r.Name, r.LastError)
				}
				if cause := timingAlerts[r.Name]; cause != "" {
					if _, err := p.query(cause); err == nil {
						continue
					}
				}
				for _, a := range r.Alerts {
					got = append(got, strings.TrimSpace(r.Name+" "+a.Labels["warren_cluster"]+" "+a.Labels["instance"]+a.Labels["queue"]))
				}
			}
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			return fmt.Errorf("the active alerts are %q, want %q", got, want)
		}
		return nil
	})
}
