package doctor

import (
	"errors"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/httpapi"
	"github.com/warrenmq/warren/protocol/native"
)

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func validFor(from, to int, wrongHost bool) []httpapi.Certificate {
	return []httpapi.Certificate{{Use: "clients", NotBefore: now.AddDate(0, 0, from), NotAfter: now.AddDate(0, 0, to), WrongHost: wrongHost}}
}

// verify checks a result's status and detail, and that a problem comes with a remedy.
func verify(t *testing.T, got Result, status Status, detail string) {
	t.Helper()
	if got.Status != status || !strings.Contains(got.Detail, detail) || (got.Remedy != "") != (status == Warn || status == Fail) {
		t.Errorf("got %+v, want %s with %q", got, status, detail)
	}
}

// find returns the first result of a check on a node.
func find(t *testing.T, results []Result, node, check string) Result {
	t.Helper()
	for _, r := range results {
		if r.Node == node && r.Check == check {
			return r
		}
	}
	t.Fatalf("no %q for node %q in %+v", check, node, results)
	return Result{}
}

func TestVerdicts(t *testing.T) {
	verify(t, judgeFileLimit(0, 0), Skipped, "no limit")
	verify(t, judgeFileLimit(0, 256), Fail, "256")
	verify(t, judgeFileLimit(0, 1024), Warn, "1024")
	verify(t, judgeFileLimit(60000, 65536), Warn, "60000 in use")
	verify(t, judgeFileLimit(20, 1<<64-1), OK, "20 in use")

	verify(t, judgeDiskSpace(100<<20, 200<<20), Fail, "100 MiB")
	verify(t, judgeDiskSpace(300<<20, 200<<20), Warn, "300 MiB")
	verify(t, judgeDiskSpace(2<<30, 200<<20), OK, "2048 MiB")

	verify(t, judgeClock(httpapi.Clock{OffsetSeconds: 1.2, ErrorSeconds: 0.5}, "n1"), OK, "+1200.0 ms ± 500.0 from n1")
	verify(t, judgeClock(httpapi.Clock{OffsetSeconds: -2}, "n1"), Warn, "-2000.0 ms")
	verify(t, judgeClock(httpapi.Clock{OffsetSeconds: 61}, "n1"), Fail, "+61000.0 ms")

	verify(t, judgeCertificates(nil, now)[0], Skipped, "TLS is off")
	verify(t, judgeCertificates(validFor(-1, 90, false), now)[0], OK, "90 days")
	verify(t, judgeCertificates(validFor(-1, 90, true), now)[0], Warn, "advertised host")
	verify(t, judgeCertificates(validFor(-1, 29, false), now)[0], Warn, "29 days")
	verify(t, judgeCertificates(validFor(-2, -1, false), now)[0], Fail, "expired at 2029-12-31")
	verify(t, judgeCertificates(validFor(1, 90, false), now)[0], Fail, "not valid before")

	verify(t, judgePeer("a:1", time.Millisecond, nil), OK, "1.0 ms")
	verify(t, judgePeer("a:1", 0, &net.OpError{Err: syscall.ECONNREFUSED}), Warn, "refuses")
	verify(t, judgePeer("a:1", 0, &net.OpError{Err: &net.DNSError{Name: "a"}}), Fail, "does not resolve")
	verify(t, judgePeer("a:1", 0, os.ErrDeadlineExceeded), Fail, "unreachable")

	verify(t, Settings(nil, nil)[0], OK, "valid")
	verify(t, Settings(nil, []string{"ignored"})[0], Warn, "ignored")
	verify(t, Settings([]string{"wrong"}, nil)[0], Fail, "wrong")
}

func TestClusterJudgesEachMemberByItsOwnFigures(t *testing.T) {
	c := Cluster{
		Status: native.ClusterStatus{NodeID: "n1", Leader: "n1", Members: []native.MemberStatus{
			{ID: "n1", State: native.StateLeader, DiskFree: 2 << 30},
			{ID: "n2", State: native.StateFollower, Quarantine: "corrupt log", Warning: "the Raft port"},
			{ID: "older", State: native.StateFollower, Alarm: "low on disk", MinDiskFree: 1},
			{ID: "silent", State: native.StateFollower},
			{ID: "stopped", State: native.StateUnreachable},
		}},
		Diagnostics: []httpapi.Diagnostics{
			{NodeID: "n1", Clock: &httpapi.Clock{}, Syncs: 1000, SyncSeconds: 2},
			{NodeID: "n2", Clock: &httpapi.Clock{OffsetSeconds: 5}, Syncs: 10, SyncSeconds: 1, Certificates: validFor(-2, -1, false)},
			{NodeID: "older", OpenFileLimit: 1024},
		},
	}
	results := c.Check(now)
	verify(t, find(t, results, "", checkPeers), OK, "n1 leads")
	verify(t, find(t, results, "n1", checkFsync), OK, "2.0 ms")
	verify(t, find(t, results, "n1", checkExposure), OK, "none")
	verify(t, find(t, results, "n2", checkPeers), Warn, "corrupt log")
	verify(t, find(t, results, "n2", checkFsync), Warn, "100.0 ms")
	verify(t, find(t, results, "n2", checkClock), Warn, "from n1")
	verify(t, find(t, results, "n2", checkCertificates), Fail, "expired")
	verify(t, find(t, results, "n2", checkExposure), Warn, "the Raft port")
	verify(t, find(t, results, "older", checkPeers), Fail, "low on disk")
	verify(t, find(t, results, "older", checkDiskSpace), Fail, "0 MiB")
	verify(t, find(t, results, "older", checkFileLimit), Warn, "1024")
	verify(t, find(t, results, "older", checkClock), Skipped, "release")
	verify(t, find(t, results, "silent", checkFsync), Skipped, "in time")
	verify(t, find(t, results, "stopped", checkPeers), Fail, "does not answer")

	c.Status.Leader, c.DiagnosticsErr = "", errors.New("refused")
	results = c.Check(now)
	verify(t, find(t, results, "", checkPeers), Fail, "no leader")
	verify(t, find(t, results, "", checkClock), Skipped, "refused")
}
