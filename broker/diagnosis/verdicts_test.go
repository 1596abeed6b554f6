package diagnosis

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/httpapi"
	"github.com/warrenmq/warren/protocol/native"
)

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

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func validFor(from, to int, wrongHost bool) []httpapi.Certificate {
	return []httpapi.Certificate{{Use: "clients", NotBefore: now.AddDate(0, 0, from), NotAfter: now.AddDate(0, 0, to), WrongHost: wrongHost}}
}

func TestVerdicts(t *testing.T) {
	verify(t, JudgeFileLimit(0, 0), Skipped, "no limit")
	verify(t, JudgeFileLimit(0, 256), Fail, "256")
	verify(t, JudgeFileLimit(0, 1024), Warn, "1024")
	verify(t, JudgeFileLimit(60000, 65536), Warn, "60000 in use")
	verify(t, JudgeFileLimit(20, 1<<64-1), OK, "20 in use")

	verify(t, JudgeDiskSpace(100<<20, 200<<20), Fail, "100 MiB")
	verify(t, JudgeDiskSpace(300<<20, 200<<20), Warn, "300 MiB")
	verify(t, JudgeDiskSpace(2<<30, 200<<20), OK, "2048 MiB")

	verify(t, judgeClock(httpapi.Clock{OffsetSeconds: 1.2, ErrorSeconds: 0.5}, "n1"), OK, "+1200.0 ms ± 500.0 from n1")
	verify(t, judgeClock(httpapi.Clock{OffsetSeconds: -2}, "n1"), Warn, "-2000.0 ms")
	verify(t, judgeClock(httpapi.Clock{OffsetSeconds: 61}, "n1"), Fail, "+61000.0 ms")

	verify(t, JudgeCertificates(nil, now)[0], Skipped, "TLS is off")
	verify(t, JudgeCertificates(validFor(-1, 90, false), now)[0], OK, "90 days")
	verify(t, JudgeCertificates(validFor(-1, 90, true), now)[0], Warn, "advertised host")
	verify(t, JudgeCertificates(validFor(-1, 29, false), now)[0], Warn, "29 days")
	verify(t, JudgeCertificates(validFor(-2, -1, false), now)[0], Fail, "expired at 2029-12-31")
	verify(t, JudgeCertificates(validFor(1, 90, false), now)[0], Fail, "not valid before")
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
	verify(t, find(t, results, "", Peers), OK, "n1 leads")
	verify(t, find(t, results, "n1", Fsync), OK, "2.0 ms")
	verify(t, find(t, results, "n1", Exposure), OK, "none")
	verify(t, find(t, results, "n2", Peers), Warn, "corrupt log")
	verify(t, find(t, results, "n2", Fsync), Warn, "100.0 ms")
	verify(t, find(t, results, "n2", Clock), Warn, "from n1")
	verify(t, find(t, results, "n2", Certificates), Fail, "expired")
	verify(t, find(t, results, "n2", Exposure), Warn, "the Raft port")
	verify(t, find(t, results, "older", Peers), Fail, "low on disk")
	verify(t, find(t, results, "older", DiskSpace), Fail, "0 MiB")
	verify(t, find(t, results, "older", FileLimit), Warn, "1024")
	verify(t, find(t, results, "older", Clock), Skipped, "release")
	verify(t, find(t, results, "silent", Fsync), Skipped, "in time")
	verify(t, find(t, results, "stopped", Peers), Fail, "does not answer")
	if remedy := find(t, results, "stopped", Peers).Remedy; !strings.Contains(remedy, "warren cluster remove stopped") {
		t.Errorf("the remedy %q does not name the removal", remedy)
	}

	c.Status.Leader, c.DiagnosticsErr = "", errors.New("refused")
	results = c.Check(now)
	verify(t, find(t, results, "", Peers), Fail, "no leader")
	verify(t, find(t, results, "", Clock), Skipped, "refused")
}

func TestRemovalIsNotAdvisedWithoutALeader(t *testing.T) {
	c := Cluster{Status: native.ClusterStatus{NodeID: "n1", Members: []native.MemberStatus{
		{ID: "n1", State: native.StateFollower}, {ID: "n2", State: native.StateUnreachable}}}}
	if remedy := find(t, c.Check(time.Now()), "n2", Peers).Remedy; strings.Contains(remedy, "warren cluster remove") {
		t.Errorf("the remedy %q needs a leader", remedy)
	}
}
