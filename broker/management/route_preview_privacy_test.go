package management_test

import "testing"

func TestRouteRevealsDuplicatesOnlyToWriters(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.root.PutUser("ann", "management")
		w.root.Permit("%2F", "ann", "^$", "^$", "^$")
		w.root.Must("PUT", "/api/queues/%2F/once", `{"arguments":{"x-deduplication-header":"x-deduplication-header"}}`)
		w.root.Must("PUT", "/api/queues/%2F/plain", "")
		w.root.Must("PUT", "/api/exchanges/%2F/cache", `{"type":"x-message-deduplication","arguments":{"x-cache-size":9}}`)
		w.root.Must("POST", "/api/bindings/%2F/e/cache/q/plain", "")
		body := message("once", `{"headers":{"x-deduplication-header":"order-17"}}`)
		for _, exchange := range []string{"amq.default", "cache"} {
			path := "/api/exchanges/%2F/" + exchange
			w.root.Must("POST", path+"/publish", body)
			w.root.Expect("POST", path+"/route", body, 200, `{"outcome":"duplicate"`)
			w.direct.As("ann").Expect("POST", path+"/route", body, 200, `{"outcome":"routed"`)
		}
	})
}
