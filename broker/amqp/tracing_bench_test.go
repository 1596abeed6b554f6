package amqp_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"runtime/metrics"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// BenchmarkTracing runs BenchmarkDeliver's workload with 256-byte messages that all have a traceparent.
// The collector and the trace's reader are in the same process.
func BenchmarkTracing(b *testing.B) {
	for _, c := range []struct {
		name    string
		sampled int // percent; 0 for a node without an endpoint, whose messages are those of 1
		trace   string
		stalled bool
	}{
		{name: "off"}, {name: "sampled-1", sampled: 1}, {name: "sampled-100", sampled: 100},
		{name: "filtered", trace: "message_id=none"}, {name: "unfiltered", trace: "body=256"},
		{name: "stalled", trace: "body=256", stalled: true},
	} {
		b.Run(c.name, func(b *testing.B) {
			collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
			}))
			b.Cleanup(collector.Close)
			config := server.Config{HTTPAddr: "127.0.0.1:0"}
			if c.sampled > 0 {
				config.OTLP.Endpoint = collector.URL
			}
			node := start(b, config)
			publishers := openLoads(b, node, 1)
			publishers[0].cycle = slices.Concat(withTraceFlags(b, "01", max(c.sampled, 1)), withTraceFlags(b, "00", 100-max(c.sampled, 1)))
			var reading sync.WaitGroup
			defer reading.Wait()
			if c.trace != "" {
				response, err := http.Get("http://guest:guest@" + node.HTTPAddr() + "/api/trace/%2F?" + c.trace)
				if err != nil || response.StatusCode != http.StatusOK {
					b.Fatal(response, err)
				}
				defer response.Body.Close()
				if !c.stalled {
					reading.Go(func() { _, _ = io.Copy(io.Discard, response.Body) })
				}
			}
			peak := watchLiveHeap()
			measureAll(b, 256, publishers, openLoads(b, node, 1), 100, 100)
			b.ReportMetric(float64(peak())/(1<<20), "peak-live-MiB")
			b.ReportMetric(float64(node.Broker().Stats().TraceDropped)/float64(b.N), "dropped/op")
		})
	}
}

func withTraceFlags(b *testing.B, flags string, n int) []amqp091.PropertyBytes {
	return slices.Repeat([]amqp091.PropertyBytes{amqptest.Properties(b, amqp091.Properties{DeliveryMode: amqp091.Persistent,
		Headers: amqp091.Map{"traceparent": "00-0123456789abcdef0123456789abcdef-0123456789abcdef-" + flags}})}, n)
}

// watchLiveHeap samples the live heap until peak is called.
func watchLiveHeap() (peak func() uint64) {
	runtime.GC()
	result := make(chan uint64)
	go func() {
		sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		for highest, tick := uint64(0), time.Tick(10*time.Millisecond); ; {
			select {
			case result <- highest:
				return
			case <-tick:
				metrics.Read(sample)
				highest = max(highest, sample[0].Value.Uint64())
			}
		}
	}()
	return func() uint64 { return <-result }
}
