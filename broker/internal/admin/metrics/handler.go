package metrics

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/warrenmq/warren/broker/internal/bridge/federation"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/broker/internal/stats/census"
)

// The paths that a Handler serves.
const (
	Path          = "/metrics"
	PerObjectPath = "/metrics/per-object"
	DetailedPath  = "/metrics/detailed"
)

const (
	// maxScrapes limits the requests that are collecting metrics. Further requests get status 503.
	maxScrapes = 4
	// maxResponses limits the responses that are in memory until their clients have read them. A
	// further one ends the oldest of the host that has the most.
	maxResponses = 2 * maxScrapes
)

// IsPath reports whether a Handler serves path.
func IsPath(path string) bool { return path == Path || path == PerObjectPath || path == DetailedPath }

// Config supplies the data. Its functions must be safe for concurrent use. The metrics of a nil
// function are omitted.
type Config struct {
	Node   func(context.Context) Node
	Census func() *census.Broker
	Links  func() []federation.Status
	// MaxObjects limits the queues that get series of their own, and separately the connections, the
	// channels, the cursors and the federation links.
	MaxObjects int
}

// Handler serves the three paths. It checks no login. Safe for concurrent use.
type Handler struct {
	config    Config
	others    []prometheus.Collector
	rankings  rankings
	scrapes   chan struct{} // semaphore
	responses *fairshare.Slots

	duration, size *prometheus.SummaryVec
}

// NewHandler returns a Handler that also serves other collectors, except at DetailedPath.
func NewHandler(c Config, others ...prometheus.Collector) *Handler {
	summary := func(name, help string) *prometheus.SummaryVec {
		return prometheus.NewSummaryVec(prometheus.SummaryOpts{Name: name, Help: help}, []string{"registry"})
	}
	return &Handler{config: c, others: others, scrapes: make(chan struct{}, maxScrapes),
		responses: fairshare.New(maxResponses),
		duration:  summary("telemetry_scrape_duration_seconds", "Time taken by earlier scrapes."),
		size:      summary("telemetry_scrape_size_bytes", "Size of earlier scrapes as sent, after any compression.")}
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	response := &bufferedResponse{ResponseWriter: w}
	h.render(response, r)
	if response.status != http.StatusServiceUnavailable { // a refusal must not end another response
		slot := h.responses.Take(fairshare.Owner{Host: fairshare.HostOf(r.RemoteAddr)}, func() {
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now())
		})
		defer slot.Release()
	}
	w.WriteHeader(cmp.Or(response.status, http.StatusOK))
	_, _ = w.Write(response.body.Bytes()) // fails only if the client has disconnected or is too slow
}

func (h *Handler) render(w *bufferedResponse, r *http.Request) {
	select {
	case h.scrapes <- struct{}{}:
		defer func() { <-h.scrapes }()
	default:
		http.Error(w, fmt.Sprintf("this node is already serving %d scrapes; try again later", maxScrapes),
			http.StatusServiceUnavailable)
		return
	}
	began, v := time.Now(), viewOf(r.URL)
	registry := prometheus.NewRegistry()
	registry.MustRegister(h.duration, h.size, collectorFunc(func(out chan<- prometheus.Metric) {
		h.collect(r.Context(), &scrape{v, out})
	}))
	if v.endpoint != detailed {
		registry.MustRegister(h.others...)
	}
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(w, r)
	h.duration.WithLabelValues(v.registry()).Observe(time.Since(began).Seconds())
	h.size.WithLabelValues(v.registry()).Observe(float64(w.body.Len()))
}

func (h *Handler) collect(ctx context.Context, s *scrape) {
	if h.config.Node != nil {
		node := h.config.Node(ctx)
		s.node(&node)
	}
	if h.config.Census != nil {
		c := h.config.Census()
		s.totals(c)
		s.queues(ctx, c, &h.rankings, h.config.MaxObjects)
		s.clients(c, h.config.MaxObjects)
	}
	if h.config.Links != nil {
		s.links(h.config.Links(), h.config.MaxObjects)
	}
}

// collectorFunc is a collector that does not declare its metrics in advance.
type collectorFunc func(chan<- prometheus.Metric)

func (collectorFunc) Describe(chan<- *prometheus.Desc)       {}
func (f collectorFunc) Collect(out chan<- prometheus.Metric) { f(out) }

// bufferedResponse holds back the status and the body of a response.
type bufferedResponse struct {
	http.ResponseWriter
	status int
	body   bytes.Buffer
}

func (w *bufferedResponse) WriteHeader(status int)      { w.status = status }
func (w *bufferedResponse) Write(b []byte) (int, error) { return w.body.Write(b) }
