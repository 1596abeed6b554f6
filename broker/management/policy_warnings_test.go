package management_test

import (
	"fmt"
	"testing"
)

// Field report 9: the key of a missing feature does not stop the keys beside it.
func TestPolicyKeysWithoutEffect(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("PUT", "/api/queues/%2f/q", "")
		for i, c := range []struct{ route, key, value, reason string }{
			{"policies", "federation-upstream-set", `"all"`, "nothing is federated"},
			{"policies", "federation-upstream", `"east"`, "nothing is federated"},
			{"policies", "federation-upstream-pattern", `"^e"`, "nothing is federated"},
			{"policies", "stream-filter-size-bytes", "32", "exactly"},
			{"policies", "stream-max-segment-size-bytes", "500000", "keeps no segments"},
			{"policies", "shards-per-node", "2", "does not shard"},
			{"policies", "ha-params", `["a","b"]`, "all nodes"},
			{"operator-policies", "queue-version", "2", "how messages are stored"},
		} {
			path, ttl := "/api/"+c.route+"/%2f/p", fmt.Sprintf(`"message-ttl":%d`, 1000+i)
			w.stepsThroughFollower([]step{
				{"PUT", path, fmt.Sprintf(`{"pattern":"q","definition":{%q:%s,%s}}`, c.key, c.value, ttl), 201, ""},
				{"GET", path, "", 200, `"warnings":["` + c.key + " has no effect: "},
				{"GET", "/api/queues/%2f/q", "", 200, ttl},
				{"DELETE", path, "", 204, ""},
			})
			if w.log.Count("level=WARN", "policy=p", c.key+" has no effect", c.reason) != 1 {
				t.Errorf("%s: want one warning in the log that says %q", c.key, c.reason)
			}
		}
		w.root.Expect("PUT", "/api/policies/%2f/p", `{"pattern":"","definition":{"federation-upstrem":"a"}}`,
			400, "not a recognised policy setting")
	})
}
