package cli

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/diagnosis"
)

// expectChecks runs warren doctor. Each wanted text must be part of a line "STATUS CHECK: DETAIL".
func expectChecks(t *testing.T, args []string, want ...string) {
	t.Helper()
	out, failure, status := try("", append([]string{"doctor", "--json", "--timeout=1m"}, args...)...)
	var report struct {
		OK     bool
		Checks []diagnosis.Result
	}
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		t.Fatalf("%q: %v: %s", args, err, failure)
	}
	var lines string
	for _, r := range report.Checks {
		lines += fmt.Sprintf("%s %s: %s\n", r.Status, r.Check, r.Detail)
	}
	failed := slices.ContainsFunc(report.Checks, func(r diagnosis.Result) bool { return r.Status == diagnosis.Fail })
	if report.OK == failed || (status == 1) != failed {
		t.Errorf("%q: ok is %v and the status %d for:\n%s", args, report.OK, status, lines)
	}
	for _, text := range want {
		if !strings.Contains(lines, text) {
			t.Errorf("%q: no %q in:\n%s", args, text, lines)
		}
	}
}

func TestDoctorBeforeStart(t *testing.T) {
	peer, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer peer.Close()
	dir, address := filepath.Join(t.TempDir(), "data"), peer.Addr().String()
	expectChecks(t, append(anyPorts(dir), "--bootstrap-expect=3", "--join", address),
		"ok settings", "can be created", "fsync latency: median", "ok hard links", "ok listen addresses",
		"ok peers: "+address, "ok unprotected ports")
	expectChecks(t, append(anyPorts(dir), "--raft-addr", address, "--native-addr=:0", "--advertise-native=127.0.0.1:1", "--anonymous=any"),
		"fail listen addresses: listen tcp "+address, "warn unprotected ports: other hosts can read and change")

	file := filepath.Join(t.TempDir(), "warren.toml")
	if err := os.WriteFile(file, []byte("strict = 'true'"), 0o600); err != nil { // a flag of doctor, but not of serve
		t.Fatal(err)
	}
	expectChecks(t, append(anyPorts(dir), "--config", file), `unknown setting "strict"`, "skipped peers")
	if _, err := os.Stat(dir); err == nil {
		t.Error("the data directory was created")
	}
	if _, failure, _ := try("", "doctor", "--default-password", "correct", "horse"); strings.Contains(failure, "horse") {
		t.Errorf("the error shows a password: %s", failure)
	}
}

func TestDoctorAsksRunningNode(t *testing.T) {
	certificates := filepath.Join(t.TempDir(), "tls")
	warren(t, "", "tls", "init", "--dir", certificates, "n1")
	settings := append(anyPorts(t.TempDir()), "--tls-dir", filepath.Join(certificates, "n1"),
		"--status-access=login", "--default-user=root", "--default-password=secret")
	expectChecks(t, append(settings, "--advertise-http=127.0.0.2:1"), "but not for the advertised host", "ok certificates: clustering")

	t.Setenv(openFiles, "2000")
	node := startNode(t, settings...)
	login := []string{"--tls-ca", filepath.Join(certificates, "n1", "ca.pem"), "--user=root", "--password=secret"}
	warren(t, "", append([]string{"declare", "queue", "q", "--timeout=1m", "--servers", node.native}, login...)...)
	for _, args := range [][]string{
		append(settings, "--http-addr", node.http), append(login, "--servers", node.native), append(login, "--http", node.http),
	} {
		expectChecks(t, args, "leads a cluster of 1", "warn file limit: 2000 open files", "in the last minute",
			"ok certificates: clients")
	}
	expectChecks(t, append(login[:1:1], login[1], "--http", node.http), "fail peers: cannot read the cluster's status")
	if _, failure, status := try("", append([]string{"doctor", "--strict", "--http", node.http}, login...)...); status != 1 {
		t.Errorf("--strict with a warning: status %d: %s", status, failure)
	}
}

func TestDoctorChecksJoinOfNodeWithoutCluster(t *testing.T) {
	peer, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer peer.Close()
	settings := append(anyPorts(t.TempDir()), "--bootstrap-expect=3", "--join", peer.Addr().String())
	node := startNode(t, settings...)
	expectChecks(t, append(settings, "--http-addr", node.http), "knows no leader", "ok peers: "+peer.Addr().String())
}

func TestDoctorReportsSilentDirectory(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer silent.Close()
	url := "ldap://" + silent.Addr().String()
	settings := append(anyPorts(t.TempDir()), "--ldap-servers", url, "--ldap-user-dn=uid={username},o=x", "--ldap-timeout=100ms")
	expectChecks(t, settings, "ok settings", "fail LDAP: "+url)
	expectChecks(t, append(settings, "--ldap-explain=alice"), "needs the user's password")
	expectChecks(t, append(settings, "--ldap-explain=Guest"), "warn LDAP user: guest is the default user")
}
