package diagnosis

import (
	"fmt"
	"time"
)

// Status is the verdict of a check.
type Status string

// The values of Status.
const (
	OK      Status = "ok"
	Warn    Status = "warn"    // a node works, but is at risk
	Fail    Status = "fail"    // a node cannot start, or does not work as it should
	Skipped Status = "skipped" // not applicable, or not measurable
)

// The names of the checks that apply to a running node.
const (
	Fsync        = "fsync latency"
	DiskSpace    = "disk space"
	FileLimit    = "file limit"
	Peers        = "peers"
	Clock        = "clock skew"
	Certificates = "certificates"
	Exposure     = "unprotected ports"
)

// Result is the outcome of one check.
type Result struct {
	Check  string `json:"check"`
	Node   string `json:"node,omitempty"` // "" for this host or the whole cluster
	Status Status `json:"status"`
	Detail string `json:"detail"` // the measured value, or why there is none
	Remedy string `json:"remedy,omitempty"`
}

// Found returns the finding of a check, with the status OK.
func Found(check, format string, args ...any) Result {
	return Result{Check: check, Status: OK, Detail: fmt.Sprintf(format, args...)}
}

// As returns r with another verdict.
func (r Result) As(status Status, remedy string) Result {
	r.Status, r.Remedy = status, remedy
	return r
}

// Skip returns the same reason for each of several checks.
func Skip(reason string, checks ...string) (results []Result) {
	for _, check := range checks {
		results = append(results, Result{Check: check, Status: Skipped, Detail: reason})
	}
	return results
}

// Milliseconds formats a duration for a Result.
func Milliseconds(d time.Duration) string { return fmt.Sprintf("%.1f ms", d.Seconds()*1000) }
