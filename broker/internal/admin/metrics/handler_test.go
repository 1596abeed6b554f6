package metrics

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/internal/stats/census"
)

func get(h http.Handler, path, query string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, path, nil)
	r.URL.RawQuery = query
	h.ServeHTTP(w, r)
	return w
}

// Whatever the names and the query, a scrape succeeds, and each queue has a series of its own.
func FuzzNamesAndQuery(f *testing.F) {
	f.Add("/", "\xff", "\xfe", "family=queue_metrics&vhost=/")
	f.Add("/", "\xff", `\xff`, "family=%zz&;")
	f.Add("\xff", `\xff#1`, "a\"\n\\\x00", "family=*,ra_metrics&family=channel_metrics&vhost=%ff")
	f.Fuzz(func(t *testing.T, vhost, a, b, query string) {
		c := &census.Broker{Channels: []census.Channel{{Vhost: vhost}},
			HeadTimestamp: func(context.Context, *census.Queue) (uint64, bool) { return 1, true }}
		seen := map[[2]string]bool{}
		var queues []*census.Queue
		for _, vhost := range []string{vhost, labelValue(vhost)} {
			for _, name := range []string{a, b, labelValue(a), labelValue(a) + "#1"} {
				if key := [2]string{vhost, name}; !seen[key] {
					seen[key] = true
					queues = append(queues, &census.Queue{Number: uint64(len(seen)), Vhost: vhost, Name: name})
				}
			}
		}
		c.Queues = slices.Values(queues)
		h := NewHandler(Config{MaxObjects: len(seen), Census: func() *census.Broker { return c },
			Node: func(context.Context) Node { return Node{ID: a, ClusterName: b, Version: vhost} }})
		for path, series := range map[string]string{Path: "\nwarren_per_queue_consumers{", PerObjectPath: "\nrabbitmq_queue_messages{"} {
			if w := get(h, path, query); w.Code != http.StatusOK || strings.Count(w.Body.String(), series) != len(seen) {
				t.Errorf("%s: got status %d, want 200 and %d queues in %s", path, w.Code, len(seen), w.Body)
			}
		}
		if w := get(h, DetailedPath, query); w.Code != http.StatusOK {
			t.Errorf("got status %d: %s", w.Code, w.Body)
		}
	})
}

func TestValidNameKeepsItsLabelInACollision(t *testing.T) {
	for _, q := range labelQueues([]*census.Queue{{Number: 1, Name: "é\xff"}, {Number: 2, Name: `é\xff`}}) {
		if want := map[uint64]string{1: `é\xff#1`, 2: `é\xff`}[q.object.Number]; q.values[1] != want {
			t.Errorf("queue %q: got the label %q, want %q", q.object.Name, q.values[1], want)
		}
	}
}

func TestAnInterruptedScrapeReportsNoQueues(t *testing.T) {
	c := new(census.Broker)
	c.Queues = func(yield func(*census.Queue) bool) {
		yield(&census.Queue{Number: 1, Vhost: "/", Name: "first", Consumers: 1, Bytes: 1})
		c.Interrupted = true
	}
	text := get(NewHandler(Config{MaxObjects: 1, Census: func() *census.Broker { return c }}), Path, "").Body.String()
	for _, name := range []string{"rabbitmq_queues", "rabbitmq_consumers", "rabbitmq_queue_messages_bytes"} {
		if !strings.Contains(text, "\n"+name+" 0\n") {
			t.Errorf("%s is not 0", name)
		}
	}
	if strings.Contains(text, `queue="first"`) {
		t.Error("a queue has a series")
	}
}

func TestConcurrentScrapesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		h := NewHandler(Config{Census: func() *census.Broker { <-release; return new(census.Broker) }})
		var scrapes sync.WaitGroup
		for range maxScrapes {
			scrapes.Go(func() { get(h, Path, "") })
		}
		synctest.Wait()
		refused := get(h, PerObjectPath, "").Code
		close(release)
		scrapes.Wait()
		if after := get(h, Path, "").Code; refused != http.StatusServiceUnavailable || after != http.StatusOK {
			t.Errorf("got status %d at the limit and %d afterwards, want 503 and 200", refused, after)
		}
	})
}

func TestLabelsHoldNoControlCharacters(t *testing.T) {
	if got, want := labelValue("é\x1b[2J\r\u009b\u202e"), `é\u001b[2J\u000d\u009b\u202e`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
