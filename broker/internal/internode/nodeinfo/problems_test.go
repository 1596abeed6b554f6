package nodeinfo

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cluster"
)

func TestAReportCountsTheProblemsThatDoNotFit(t *testing.T) {
	long := Problem{Summary: strings.Repeat("é", 400), Advice: strings.Repeat("<", 100)}
	for _, n := range []int{1, 3, 30} {
		sent, got := Report{Problems: slices.Repeat([]Problem{long}, n)}, Report{}
		data := sent.Encode()
		if err := json.Unmarshal(data, &got); err != nil || len(data) > cluster.MaxDescription {
			t.Fatalf("%d problems take %d bytes: %v", n, len(data), err)
		}
		last := len(got.Problems) - 1
		if n <= 3 && (last != n-1 || got.Problems[0] != long) ||
			n > 3 && got.Problems[last].Summary != fmt.Sprintf("problems not shown: %d", n-last) {
			t.Errorf("%d problems arrive as %v", n, got.Problems)
		}
		if sent.Problems[n-1] != long {
			t.Error("Encode changed its argument")
		}
	}
}

func FuzzHideNames(f *testing.F) {
	f.Add(`a" vhost "b\`, `vhost "c`)
	f.Fuzz(func(t *testing.T, user, vhost string) {
		text := fmt.Sprintf("user %q in vhost %q of %q", user, vhost, user)
		text = text[:len(text)-1]
		if got := HideNames(text, false); got != "user (hidden) in vhost (hidden) of (hidden)" {
			t.Error(got)
		}
		if got := HideNames(text, true); got != fmt.Sprintf("user (hidden) in vhost %q of (hidden)", vhost) {
			t.Error(got)
		}
	})
}
