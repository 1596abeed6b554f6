package management_test

import (
	"fmt"
	"io"
	"net/http"
	"testing"
)

// BenchmarkReads measures read-only requests at two sizes. Every queue has a message and three
// bindings, except for the one in the vhost "small".
func BenchmarkReads(b *testing.B) {
	for _, queues := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint(queues), func(b *testing.B) { benchmarkReads(b, startWithQueues(b, queues)) })
	}
}

func startWithQueues(b *testing.B, queues int) *node {
	const step = 10_000
	n := start(b)
	change := func(method, path, body string) {
		if a := n.request(method, "/api/"+path, body); a.status >= 300 {
			b.Fatalf("%s %s: %d %s", method, path, a.status, a.body)
		}
	}
	for first := 0; first < queues; first += step {
		change("POST", "definitions", topology(first, first+step, ""))
	}
	change("POST", "exchanges/%2F/amq.fanout/publish", `{"routing_key":"","properties":{},"payload":"m","payload_encoding":"string"}`)
	change("PUT", "vhosts/small", "")
	change("PUT", "queues/small/q", "{}")
	return n
}

func benchmarkReads(b *testing.B, n *node) {
	const page = "?page=1&page_size=50"
	for _, request := range []struct{ name, path string }{
		{"overview", "/api/overview"},
		{"vhosts", "/api/vhosts"},
		{"small-vhost", "/api/queues/small"},
		{"queue", "/api/queues/%2F/orders.7"},
		{"page", "/api/queues?page=200&page_size=50"},
		{"by-name", "/api/queues" + page + "&sort=name"},
		{"bindings-page", "/api/bindings?page=700&page_size=50"},
		{"bindings-of-queue", "/api/queues/%2F/orders.7/bindings"},
		{"bindings-of-exchange", "/api/exchanges/%2F/amq.topic/bindings/source" + page},
		{"binding", "/api/bindings/%2F/e/amq.direct/q/orders.7/7"},

		{"by-messages", "/api/queues" + page + "&sort=messages&sort_reverse=true"},
		{"by-rate", "/api/queues" + page + "&sort=message_stats.publish_details.rate&sort_reverse=true"},
		{"by-state", "/api/queues" + page + "&sort=drain.severity&sort_reverse=true"},
		{"by-age", "/api/queues" + page + "&sort=oldest_ready_age_seconds&sort_reverse=true"},
		{"behind", "/api/queues" + page + "&sort=drain.behind_seconds&sort_reverse=true"},
		{"search", "/api/queues" + page + "&sort=name&search=ERS.12"},
		{"regex", "/api/queues" + page + "&sort=name&search=12$&use_regex=true"},
		{"bindings-by-destination", "/api/bindings" + page + "&sort=destination"},
		{"all-queues", "/api/queues"},
		{"all-bindings", "/api/bindings"},
		{"definitions", "/api/definitions"},
		{"metrics", "/metrics"},
	} {
		b.Run(request.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				r, err := http.Get("http://guest:guest@" + n.HTTPAddr() + request.path)
				if err != nil {
					b.Fatal(err)
				}
				size, err := io.Copy(io.Discard, r.Body)
				r.Body.Close()
				if err != nil || r.StatusCode != http.StatusOK {
					b.Fatalf("got status %d and error %v", r.StatusCode, err)
				}
				b.ReportMetric(float64(size), "response-bytes")
			}
		})
	}
	conn, _ := dial(b, n)
	b.Run("native-queues", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if _, err := conn.Queues(b.Context(), "orders"); err != nil {
				b.Fatal(err)
			}
		}
	})
}
