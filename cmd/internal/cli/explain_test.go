package cli

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestExplanationPrintsKeysAsText(t *testing.T) {
	for keys, want := range map[string]string{
		`{"count":3,"largest":[{"key":"b\u001b[2J","messages_ready":2},{"key":""},{"key":null,"messages_unacknowledged":1}]}`: `
keys: 3
KEY          READY  UNACKED
"b\x1b[2J"   2      0
""           0      0
(no header)  0      1
`,
		`{"count":3,"unscanned":7}`: `
keys: 3, and about 7 messages whose key is not known yet; only users who may read the queue see their values
`,
	} {
		var k fairKeys
		var out strings.Builder
		must(t, json.Unmarshal([]byte(keys), &k))
		must(t, k.print(&out))
		if out.String() != want {
			t.Errorf("got:%s\nwant:%s", &out, want)
		}
	}
}

func TestExplanationGivesTheAge(t *testing.T) {
	for queue, want := range map[string]string{
		`{"oldest_ready_age_seconds":90}`:                                 "\nthe oldest ready message has waited 1m30s\n",
		`{"oldest_ready_age_seconds":40,"drain":{"falling_behind":true}}`: "\nfalling behind: the oldest ready message has waited 40s\n",
		`{"oldest_ready_age_seconds":40,"drain":{"empty_in_seconds":7}}`:  "\nempty in about 7s: the oldest ready message has waited 40s\n",
	} {
		var q queueExplanation
		var out strings.Builder
		must(t, json.Unmarshal([]byte(queue), &q))
		must(t, q.printSummary(&out, "q"))
		if !strings.HasSuffix(out.String(), want) {
			t.Errorf("%s: got %q, want the ending %q", queue, &out, want)
		}
	}
}
