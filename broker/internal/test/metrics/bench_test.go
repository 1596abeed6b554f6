package metrics_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
)

const (
	benchQueues  = 10_000
	benchLimit   = 500 // the default of --metrics-max-queues
	benchWorkers = 100 // each has a channel, and consumes from a tenth of the queues that it declares
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// startLoadedNode returns a node on which every queue has three messages.
func startLoadedNode(b *testing.B) (*server.Server, *client.Connection) {
	config := nodetest.Loopback(b)
	config.Metrics.MaxQueues = benchLimit
	s, ctx := nodetest.Serve(b, config).Server, context.Background()
	var loading sync.WaitGroup
	conn := must(client.Dial(ctx, []string{s.NativeAddr()}))
	b.Cleanup(func() { _ = conn.Close(ctx) })
	for worker := range benchWorkers {
		loading.Go(func() {
			ch := must(conn.Channel(ctx))
			for i := range benchQueues / benchWorkers {
				name := fmt.Sprintf("queue-%d-%d", worker, i)
				must(ch.DeclareQueue(ctx, client.Queue{Name: name, Durable: true}))
				for range 3 {
					must(ch.Publish(ctx, "", name, client.Message{Body: make([]byte, 100)}))
				}
				if i%10 == 0 {
					must(ch.Consume(ctx, name, client.ConsumeOptions{}))
				}
			}
		})
	}
	loading.Wait()
	return s, conn
}

// BenchmarkScrape measures scrapes of a leader with 10,000 queues, and the latency of confirms
// during them. The case "none" pauses in place of a scrape, for comparison.
func BenchmarkScrape(b *testing.B) {
	s, conn := startLoadedNode(b)
	ch := must(conn.Channel(b.Context()))
	for _, c := range []struct{ name, path string }{{"none", ""}, {"aggregated", "/metrics"},
		{"per-object", "/metrics/per-object"}, {"detailed", "/metrics/detailed?family=queue_coarse_metrics"}} {
		b.Run(c.name, func(b *testing.B) {
			var confirms []time.Duration
			var publisher sync.WaitGroup
			scraping, done := context.WithCancel(b.Context())
			publisher.Go(func() {
				for len(confirms) == 0 || scraping.Err() == nil {
					began := time.Now()
					must(ch.Publish(b.Context(), "", "queue-0-1", client.Message{}))
					confirms = append(confirms, time.Since(began))
				}
			})
			for b.Loop() {
				if c.path == "" {
					<-time.After(50 * time.Millisecond)
					continue
				}
				r := must(http.Get("http://" + s.HTTPAddr() + c.path))
				b.ReportMetric(float64(must(io.Copy(io.Discard, r.Body))), "bytes")
				if err := r.Body.Close(); err != nil || r.StatusCode != http.StatusOK {
					b.Errorf("got status %d and error %v", r.StatusCode, err)
				}
			}
			done()
			publisher.Wait()
			slices.Sort(confirms)
			b.ReportMetric(confirms[len(confirms)*99/100].Seconds()*1000, "confirm-p99-ms")
			b.ReportMetric(confirms[len(confirms)-1].Seconds()*1000, "confirm-max-ms")
		})
	}
}
