package diagnosis

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/httpapi"
	"github.com/warrenmq/warren/protocol/native"
)

func healthyCluster() Cluster {
	c := Cluster{Status: native.ClusterStatus{NodeID: "n1", Leader: "n1"}}
	for _, id := range []string{"n1", "n2", "n3"} {
		c.Status.Members = append(c.Status.Members, native.MemberStatus{ID: id, State: native.StateFollower, Version: "1.0",
			AppliedIndex: 5000, CommitIndex: 5000, StateHash: "aa", StateHashIndex: 5000, DiskFree: 8 << 30})
		c.Diagnostics = append(c.Diagnostics, httpapi.Diagnostics{NodeID: id, Clock: &httpapi.Clock{}})
	}
	return c
}

func TestProblems(t *testing.T) {
	runbook, err := os.ReadFile("../../docs/runbook.md")
	if err != nil {
		t.Fatal(err)
	}
	headings := strings.ReplaceAll(strings.ToLower(string(runbook)), " ", "-")
	type members = []native.MemberStatus
	stopped := func(id string) native.MemberStatus {
		return native.MemberStatus{ID: id, State: native.StateUnreachable, Version: "0.9"}
	}
	for name, test := range map[string]struct {
		change   func(*Cluster, members)
		notReady error
		want     []string // the beginning of each problem's "severity nodes runbook: summary"
	}{
		"healthy":                     {change: func(*Cluster, members) {}},
		"hashes of different entries": {change: func(_ *Cluster, m members) { m[1].StateHash, m[1].StateHashIndex = "bb", 4999 }},
		"no majority": {change: func(c *Cluster, m members) { c.Status.Leader, m[1], m[2] = "", stopped("n2"), stopped("n3") },
			want: []string{"critical [] no-leader: node n1 knows no leader",
				"critical [n2] a-node-is-not-ready: node n2 does not answer", "critical [n3]"}},
		"not in a cluster": {change: func(c *Cluster, _ members) { c.Status.Leader, c.Status.Members = "", nil },
			want: []string{"critical [] no-leader"}},
		"critical first": {change: func(_ *Cluster, m members) {
			m[1].AppliedIndex, m[2].Alarm, m[2].Short = 1, "messages use too much", "low on memory"
		}, want: []string{"critical [n3] alarms: publishing is blocked: node n3 is low on memory",
			"warning [n2] a-node-is-not-ready: node n2 is 4999 entries behind"}},
		"storage": {change: func(_ *Cluster, m members) { m[0].DiskStall, m[1].Quarantine, m[2].StorageProblem = "a", "b", "c" },
			notReady: errors.New("explained by the stall"),
			want:     []string{"warning [n1] a-disk-is-stalled", "warning [n2] a-node-is-quarantined", "warning [n3] snapshots-fail"}},
		"disk alarm": {change: func(_ *Cluster, m members) {
			m[2].Alarm, m[2].Short, m[2].DiskFree, m[2].MinDiskFree = "the disk has less", "low on disk", 1, 2
		}, want: []string{"critical [n3] alarms: publishing is blocked: node n3 is low on disk"}},
		"left behind": {change: func(_ *Cluster, m members) { m[2].Short, m[2].DiskFree, m[2].MinDiskFree = "low on disk", 1, 2 },
			want: []string{"critical [n3] disk-alarm: redundancy is reduced: node n3 has a full disk"}},
		"not ready": {change: func(*Cluster, members) {}, notReady: errors.New("importing"),
			want: []string{"warning [n1] a-node-is-not-ready: node n1 is not ready"}},
		"shared": {change: func(_ *Cluster, m members) { m[0].Warning, m[2].Warning = "open", "open" },
			want: []string{"warning [n1 n3] : unprotected ports: open"}},
		"figures": {change: func(c *Cluster, m members) {
			m[0].DiskFree, c.Diagnostics[1].Certificates = 1<<20, validFor(-1, 3, false)
			c.Diagnostics[2].Syncs, c.Diagnostics[2].SyncSeconds = 10, 1
		}, want: []string{"warning [n1] disk-alarm", "warning [n2] : certificates: clients", "warning [n3] slow-confirms"}},
		"slow earlier, or once": {change: func(c *Cluster, _ members) {
			d := &c.Diagnostics[0]
			d.Syncs, d.SyncSeconds, d.LastMinute = 100, 60, &httpapi.Delays{Syncs: 1, SyncSeconds: 0.1}
		}},
		"starved": {change: func(c *Cluster, _ members) {
			for i := range c.Diagnostics {
				c.Diagnostics[i].LastMinute = &httpapi.Delays{Syncs: 10, SyncSeconds: float64(1 + 3*i), PausedSeconds: float64(i)}
			}
		}, want: []string{"critical [n1 n2 n3] slow-confirms: fsync latency in the last minute: node n1 averages 100.0 ms, node n2",
			"warning [n2 n3] a-node-is-starved-of-cpu: paused or starved of CPU in the last minute: node n2 for 1.0 s, node n3"}},
		"differences": {change: func(_ *Cluster, m members) { m[1].StateHash, m[2].StateHashIndex, m[2].Version = "bb", 0, "1.1" },
			want: []string{"critical [n1 n2] states-differ", "warning [] : nodes run different versions: 1.0 on n1, n2; 1.1 on n3"}},
	} {
		c := healthyCluster()
		test.change(&c, c.Status.Members)
		got := c.Problems(now, test.notReady)
		if got == nil || len(got) != len(test.want) {
			t.Errorf("%s: got %+v, want %q", name, got, test.want)
			continue
		}
		for i, p := range got {
			if line := fmt.Sprintf("%s %v %s: %s", p.Severity, p.Nodes, p.Runbook, p.Summary); !strings.HasPrefix(line, test.want[i]) || p.Advice == "" {
				t.Errorf("%s: got %q with the advice %q, want %q", name, line, p.Advice, test.want[i])
			}
			if p.Runbook != "" && !strings.Contains(headings, "#-"+p.Runbook+"\n") {
				t.Errorf("%s: the runbook has no heading for %q", name, p.Runbook)
			}
		}
	}
}

func TestCriticalProblemFailsItsCheck(t *testing.T) {
	c := healthyCluster()
	c.Diagnostics[0].Problems = []httpapi.Problem{{Severity: httpapi.Critical}}
	if !slices.ContainsFunc(c.Check(now), func(r Result) bool { return r.Check == reported && r.Status == Fail }) {
		t.Errorf("got %+v", c.Check(now))
	}
}

func TestStarvationIsNotBlamedOnTheDisk(t *testing.T) {
	for paused, wantDisk := range []bool{true, false} {
		c := healthyCluster()
		c.Diagnostics[0].LastMinute = &httpapi.Delays{Syncs: 10, SyncSeconds: 1, PausedSeconds: float64(paused)}
		for _, got := range []string{fmt.Sprint(c.Check(now)), fmt.Sprint(c.Problems(now, nil))} {
			if strings.Contains(got, "SSD") != wantDisk || strings.Contains(got, "starved of CPU") == wantDisk {
				t.Errorf("after a pause of %d s: got %s", paused, got)
			}
		}
	}
}
