package nodeinfo

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/cluster"
)

const (
	// shortSummary is the length to which a summary is cut if its report is too long, in characters.
	shortSummary = 200
	// askTheNode replaces the advice that a report has no space for.
	askTheNode = "see /v1/problems on that node"
)

// fit encodes r within cluster.MaxDescription. It shortens the problems and then replaces them with
// their number, each starting from the last.
func (r Report) fit() []byte {
	all := slices.Clone(r.Problems)
	r.Problems = all
	data := r.marshal()
	for i := len(all) - 1; i >= 0 && len(data) > cluster.MaxDescription; i-- {
		all[i].Summary, all[i].Advice = fmt.Sprintf("%.*s", shortSummary, all[i].Summary), askTheNode
		data = r.marshal()
	}
	for i := len(all) - 1; i >= 0 && len(data) > cluster.MaxDescription; i-- {
		r.Problems = append(all[:i], Problem{Summary: fmt.Sprintf("problems not shown: %d", len(all)-i), Advice: askTheNode})
		data = r.marshal()
	}
	if len(data) > cluster.MaxDescription {
		r.Problems, r.Traffic = nil, traffic.Summary{}
		return r.marshal()
	}
	return data
}

// quotedName matches the output of %q, which may be cut short, with the kind of object before it.
var quotedName = regexp.MustCompile(`((?:vhost|virtual host|queue|exchange|shovel) )?"(?:[^"\\]|\\.)*"?`)

// HideNames removes the quoted names from the text of a Problem. With keepObjects, it keeps those that
// directly follow "vhost", "virtual host", "queue", "exchange" or "shovel".
func HideNames(text string, keepObjects bool) string {
	return quotedName.ReplaceAllStringFunc(text, func(match string) string {
		kind, _, _ := strings.Cut(match, `"`)
		if keepObjects && kind != "" {
			return match
		}
		return kind + "(hidden)"
	})
}
