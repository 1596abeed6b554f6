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
		if must(t, k.print(&out)); out.String() != want {
			t.Errorf("got:%s\nwant:%s", &out, want)
		}
	}
}
