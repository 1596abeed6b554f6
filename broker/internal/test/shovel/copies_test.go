package shovel_test

import "testing"

func TestBatchWithTooManyCopiesIsSplit(t *testing.T) {
	onRoutes(t, []string{local}, func(t *testing.T, r *route) {
		r.home.api.Must("PUT", "/api/vhost-limits/%2F/max-transaction-copies", `{"value":2}`)
		r.from.Fill("in", numbers(0, 50)...)
		r.start()
		r.home.awaitStatus(status{State: "running", Forwarded: 50})
		expectQueue(t, r.to, "out", numbers(0, 50))
	})
}
