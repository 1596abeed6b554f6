package doctor

import "fmt"

// Status is the verdict of a check.
type Status string

// The values of Status.
const (
	OK      Status = "ok"
	Warn    Status = "warn"    // a node works, but is at risk
	Fail    Status = "fail"    // a node cannot start, or does not work as it should
	Skipped Status = "skipped" // not applicable, or not measurable
)

// The names of the checks.
const (
	checkSettings     = "settings"
	checkDataDir      = "data directory"
	checkFsync        = "fsync latency"
	checkLinks        = "hard links"
	checkDiskSpace    = "disk space"
	checkFileLimit    = "file limit"
	checkListeners    = "listen addresses"
	checkPeers        = "peers"
	checkClock        = "clock skew"
	checkCertificates = "certificates"
	checkExposure     = "unprotected ports"
)

// Result is the outcome of one check.
type Result struct {
	Check  string `json:"check"`
	Node   string `json:"node,omitempty"` // "" for this host or the whole cluster
	Status Status `json:"status"`
	Detail string `json:"detail"` // the measured value, or why there is none
	Remedy string `json:"remedy,omitempty"`
}

// result returns a passed check.
func result(check, format string, args ...any) Result {
	return Result{Check: check, Status: OK, Detail: fmt.Sprintf(format, args...)}
}

// as returns r with another verdict.
func (r Result) as(status Status, remedy string) Result {
	r.Status, r.Remedy = status, remedy
	return r
}

// skip returns the same reason for each of several checks.
func skip(reason string, checks ...string) (results []Result) {
	for _, check := range checks {
		results = append(results, Result{Check: check, Status: Skipped, Detail: reason})
	}
	return results
}
