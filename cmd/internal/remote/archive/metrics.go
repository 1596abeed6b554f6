package archive

import (
	"cmp"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Age returns how much of the cluster's history a restore from the store would lack.
func (a *Archiver) Age() time.Duration { return time.Since(a.spool.view().Stored).Abs() }

// Metrics returns a handler for Prometheus.
func (a *Archiver) Metrics() http.Handler {
	registry := prometheus.NewRegistry()
	gauge := func(name, help string, value func() float64) {
		registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value))
	}
	gauge("warren_archive_age_seconds", "Age of the newest point that the store can restore.",
		func() float64 { return a.Age().Seconds() })
	gauge("warren_archive_interval_seconds", "Configured time between two uploads.",
		cmp.Or(a.config.LogEvery, a.config.BaseEvery).Seconds)
	gauge("warren_archive_spool_bytes", "Size of the objects that await their upload.", func() float64 {
		v := a.spool.view()
		return float64(v.bytes[baseKind] + v.bytes[logKind])
	})
	registry.MustRegister(prometheus.NewCounterFunc(
		prometheus.CounterOpts{Name: "warren_archive_gaps_total", Help: "Chains that have ended with a gap."},
		func() float64 { return float64(a.gaps.Load()) }))
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
}
