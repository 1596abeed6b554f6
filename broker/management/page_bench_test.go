package management_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/management"
)

// BenchmarkTenThousandQueues measures the requests that an open console repeats. Every queue holds
// a message.
func BenchmarkTenThousandQueues(b *testing.B) {
	n := start(b)
	var queues, bindings []string
	for i := range 10_000 {
		queues = append(queues, fmt.Sprintf(`{"vhost":"/","name":"orders.%d","durable":true}`, i))
		bindings = append(bindings, fmt.Sprintf(
			`{"vhost":"/","source":"amq.fanout","destination":"orders.%d","destination_type":"queue"}`, i))
	}
	for _, post := range [][2]string{
		{"definitions", `{"queues":[` + strings.Join(queues, ",") + `],"bindings":[` + strings.Join(bindings, ",") + `]}`},
		{"exchanges/%2F/amq.fanout/publish", `{"routing_key":"","properties":{},"payload":"m","payload_encoding":"string"}`},
	} {
		if a := n.request("POST", "/api/"+post[0], post[1]); a.status >= 300 {
			b.Fatalf("POST %s: %d %s", post[0], a.status, a.body)
		}
	}
	api := management.New(management.Config{Broker: n.Broker()})
	const page = "?page=1&page_size=50"
	for _, request := range []struct{ name, path string }{
		{"by-name", "queues" + page + "&sort=name"},
		{"last-page", "queues?page=200&page_size=50&sort=name"},
		{"by-messages", "queues" + page + "&sort=messages&sort_reverse=true"},
		{"by-rate", "queues" + page + "&sort=message_stats.publish_details.rate&sort_reverse=true"},
		{"by-state", "queues" + page + "&sort=drain.severity&sort_reverse=true"},
		{"search", "queues" + page + "&sort=name&search=ERS.12"},
		{"regex", "queues" + page + "&sort=name&search=12$&use_regex=true"},
		{"bindings", "bindings" + page + "&sort=destination"},
		{"bindings-of-queue", "queues/%2F/orders.7/bindings"},
		{"overview", "overview"},
		{"vhosts", "vhosts"},
	} {
		b.Run(request.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/api/"+request.path, nil)
				r.SetBasicAuth("guest", "guest")
				r.RemoteAddr = "127.0.0.1:1"
				if api.ServeHTTP(w, r); w.Code != http.StatusOK {
					b.Fatalf("%d %s", w.Code, w.Body)
				}
			}
		})
	}
}
