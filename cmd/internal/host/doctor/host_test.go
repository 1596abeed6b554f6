package doctor

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/broker/server"
)

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// expect checks that results hold a verdict of the check with the given detail, and a remedy unless
// the check has passed or was skipped.
func expect(t *testing.T, check string, status diagnosis.Status, detail string, results ...diagnosis.Result) {
	t.Helper()
	harmless := status == diagnosis.OK || status == diagnosis.Skipped
	if !slices.ContainsFunc(results, func(r diagnosis.Result) bool {
		return r.Check == check && r.Status == status && strings.Contains(r.Detail, detail) && (r.Remedy == "") == harmless
	}) {
		t.Errorf("got %+v, want %q to be %s with %q", results, check, status, detail)
	}
}

func TestVerdicts(t *testing.T) {
	expect(t, diagnosis.Peers, diagnosis.OK, "1.0 ms", judgePeer("a:1", time.Millisecond, nil))
	expect(t, diagnosis.Peers, diagnosis.Warn, "refuses", judgePeer("a:1", 0, &net.OpError{Err: syscall.ECONNREFUSED}))
	expect(t, diagnosis.Peers, diagnosis.Fail, "does not resolve", judgePeer("a:1", 0, &net.OpError{Err: &net.DNSError{Name: "a"}}))
	expect(t, diagnosis.Peers, diagnosis.Fail, "unreachable", judgePeer("a:1", 0, os.ErrDeadlineExceeded))

	expect(t, checkSettings, diagnosis.OK, "valid", Settings(nil, nil)...)
	expect(t, checkSettings, diagnosis.Warn, "ignored", Settings(nil, []string{"ignored"})...)
	expect(t, checkSettings, diagnosis.Fail, "wrong", Settings([]string{"wrong"}, nil)...)
}

func TestWrongIssuerFails(t *testing.T) {
	issuer := httptest.NewServer(http.NotFoundHandler())
	defer issuer.Close()
	got := fmt.Sprint(checkSigningKeys(t.Context(), server.OAuth{Issuer: issuer.URL, Audience: "mq"}))
	if !strings.Contains(got, "status 404") || !strings.Contains(got, fmt.Sprint(diagnosis.Fail)) {
		t.Errorf("got %s", got)
	}
}

func TestSettingsThatServeRefusesFail(t *testing.T) {
	for want, change := range map[string]func(*server.Config){
		"join the cluster": func(c *server.Config) { c.Cluster.RaftAddr, c.Cluster.Join = "192.0.2.1:5680", []string{"n2"} },
		"needs a password": func(c *server.Config) { c.Broker.DefaultUser = "admin" },
	} {
		var c server.Config
		c.Cluster.DataDir = t.TempDir()
		change(&c)
		expect(t, diagnosis.Exposure, diagnosis.Fail, want, judgeExposure(c))
	}
}
