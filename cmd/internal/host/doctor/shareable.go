package doctor

import (
	"regexp"
	"slices"

	"github.com/warrenmq/warren/broker/diagnosis"
)

// shareableChecks are the checks of this host that quote no settings but addresses and paths.
var shareableChecks = []string{checkDataDir, checkLinks, checkListeners, diagnosis.Fsync, diagnosis.DiskSpace,
	diagnosis.FileLimit, diagnosis.Peers, diagnosis.Clock, diagnosis.Certificates, diagnosis.Exposure}

var leadingFlag = regexp.MustCompile(`^--[a-z0-9-]+: `)

// Shareable returns the results for a bug report, without the texts that may quote a secret. What
// the nodes report about themselves is kept, because by default they serve it without a login.
func Shareable(results []diagnosis.Result) []diagnosis.Result {
	results = slices.Clone(results)
	for i, r := range results {
		if r.Node == "" && !slices.Contains(shareableChecks, r.Check) {
			results[i].Detail, results[i].Remedy = leadingFlag.FindString(r.Detail)+"(omitted)", ""
		}
	}
	return results
}
