package otel

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/ptrace"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

const patience = 2 * time.Minute

type span struct {
	ptrace.Span
	resource pcommon.Map
}

func text(attributes pcommon.Map, key string) string {
	if value, ok := attributes.Get(key); ok {
		return value.AsString()
	}
	return ""
}

// collector receives the clients' spans at /clients, and Warren's at the default path.
type collector struct {
	t    *testing.T
	down atomic.Bool // only for Warren

	mu    sync.Mutex
	spans []span
}

func (c *collector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	if r.URL.Path != "/clients" {
		if r.URL.Path != "/v1/traces" || r.Header.Get("Api-Key") != "secret" {
			c.t.Errorf("got a request for %s with %v", r.URL, r.Header)
		}
		if c.down.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
	}
	traces, err := new(ptrace.ProtoUnmarshaler).UnmarshalTraces(body)
	if err != nil {
		c.t.Error(err)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, source := range traces.ResourceSpans().All() {
		for _, scope := range source.ScopeSpans().All() {
			for _, s := range scope.Spans().All() {
				c.spans = append(c.spans, span{s, source.Resource().Attributes()})
			}
		}
	}
	w.Header().Set("Content-Type", "application/x-protobuf")
}

// tree describes the descendants of a span, or all traces for zero IDs. Siblings are sorted.
func (c *collector) tree(trace pcommon.TraceID, parent pcommon.SpanID, indent string) string {
	var children []string
	for _, s := range c.spans {
		if s.ParentSpanID() == parent && (trace.IsEmpty() || s.TraceID() == trace) {
			children = append(children, "\n"+indent+c.describe(s)+c.tree(s.TraceID(), s.SpanID(), indent+"  "))
		}
	}
	slices.Sort(children)
	return strings.Join(children, "")
}

// describe returns what differs between spans, and checks the rest.
func (c *collector) describe(s span) string {
	if text(s.resource, "service.name") != "warren" {
		return s.Kind().String()
	}
	a := s.Attributes()
	_, destination, _ := strings.Cut(s.Name(), " ")
	for key, want := range map[string]string{"messaging.system": "rabbitmq", "messaging.destination.name": destination,
		"messaging.rabbitmq.destination.routing_key": "order.paid", "warren.vhost": "/", "warren.delivery_count": "0"} {
		if text(a, key) != want || a.Len() != 7 {
			c.t.Errorf("%s has %v, want 7 attributes and %s=%s", s.Name(), a.AsRaw(), key, want)
		}
	}
	if text(s.resource, "service.version") == "" || text(s.resource, "service.instance.id") == "" {
		c.t.Errorf("%s has the resource %v", s.Name(), s.resource.AsRaw())
	}
	if start, end := s.StartTimestamp().AsTime(), s.EndTimestamp().AsTime(); time.Since(start) > time.Hour || end.Before(start) {
		c.t.Errorf("%s lasts from %v to %v", s.Name(), start, end)
	}
	return fmt.Sprintf("%s: %s %s, %s", s.Name(), text(a, "messaging.message.id"), text(a, "warren.outcome"), s.Status().Code())
}

// The unsampled message has no trace.
const want = `
Producer
  Consumer
  Consumer
  route failed: bad stored, Unset
    deliver dead: bad acknowledged, Unset
    wait dead: bad delivered, Unset
  route shop: bad stored, Unset
    deliver invoices: bad rejected, Error
    wait invoices: bad delivered, Unset
Producer
  Consumer
  route shop: good stored, Unset
    deliver invoices: good acknowledged, Unset
    wait invoices: good delivered, Unset`

// The collector is unavailable while the messages are published.
func TestClientsAndWarrenShareOneTracePerMessage(t *testing.T) {
	c := &collector{t: t}
	c.down.Store(true)
	server := httptest.NewServer(c)
	t.Cleanup(server.Close)
	headers := filepath.Join(t.TempDir(), "headers")
	proctest.Must(t, os.WriteFile(headers, []byte("api-key: secret\n"), 0o600))
	nodes := proctest.Start(t, 1, "--otlp-endpoint", server.URL, "--otlp-headers-file", headers)

	run := func(role string) {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		client := exec.CommandContext(ctx, "node", "testdata/client.js", role, "amqp://"+nodes.AMQP()[0], server.URL+"/clients")
		if output, err := client.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", role, err, output)
		}
	}
	await := func(path, part string, present bool) {
		t.Helper()
		proctest.Poller{Timeout: patience, Interval: 50 * time.Millisecond}.Await(t, path+" "+part, func() bool {
			_, body, err := proctest.Request(http.DefaultClient, http.MethodGet, "http://"+nodes.HTTP()[0]+path, "")
			return err == nil && strings.Contains(string(body), part) == present
		})
	}
	run("publisher")
	await("/v1/problems", "collector is unavailable", true)
	await("/healthz/ready", "collector", false)
	c.down.Store(false)
	await("/metrics", "\nwarren_spans_exported_total 2\n", true)
	await("/v1/problems", "OpenTelemetry", false)
	run("consumer")
	await("/metrics", "\nwarren_spans_exported_total 9\n", true)
	nodes.StopAll() // flushes any unexpected spans
	server.Close()

	if got := c.tree(pcommon.TraceID{}, pcommon.SpanID{}, ""); got != want || len(c.spans) != strings.Count(want, "\n") {
		t.Errorf("got %d spans:%s\nwant:%s", len(c.spans), got, want)
	}
}
