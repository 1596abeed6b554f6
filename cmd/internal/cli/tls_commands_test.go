package cli

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestTLSCommandsReportFilesAndNextSteps(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "tls")
	for _, step := range []struct {
		args   string
		status int
		want   string
	}{
		{"node n1", 1, "holds no CA"},
		{"init n1=a:1", 2, "without a port"},
		{"init --days 0", 2, "--days: 0 is not between 1 and 3650"},
		{"init --shared lb.example", 0, "for lb.example, localhost, n3, 127.0.0.1, ::1"},
		{"init", 1, "never overwritten"},
		{"node n4=four.example,192.0.2.4", 0, "for four.example, lb.example, localhost, n4, 127.0.0.1, 192.0.2.4"},
		{"client alice", 0, filepath.Join(dir, "clients", "alice", "cert.pem")},
		{"rotate use", 1, "no rotation is in progress"},
		{"rotate trust", 0, "warren tls rotate use"},
		{"rotate drop", 1, "still in use"},
		{"rotate use", 0, filepath.Join(dir, "clients", "alice")},
		{"rotate drop", 0, "updated " + filepath.Join(dir, "n4")},
	} {
		out, failure, status := try("", append(strings.Fields("tls "+step.args), "--dir", dir)...)
		if status != step.status || !strings.Contains(out+failure, step.want) {
			t.Errorf("tls %s: status %d, output:\n%s%swant status %d and %q", step.args, status, out, failure,
				step.status, step.want)
		}
	}
}
