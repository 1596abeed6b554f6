package archive

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Age returns how much of the cluster's history a restore from the store would lack.
func (a *Archiver) Age() time.Duration { return time.Since(a.spool.view().Stored).Abs() }

func (a *Archiver) interval() time.Duration { return cmp.Or(a.config.LogEvery, a.config.BaseEvery) }

// checkReady returns an error unless the store has what a restore of a recent point needs. The
// limit of the age is that of the alert WarrenArchiveBehind.
func (a *Archiver) checkReady() error {
	switch v, check := a.spool.view(), a.checked.Load(); {
	case v.Chain == "" && len(v.Chains) > 0:
		return errors.New("the archive has a gap until a new chain begins")
	case v.Base.StoredSequence == 0:
		return errors.New("the store has no base of the current chain")
	case check.err != nil:
		return check.err
	case a.Age() > a.interval()*3/2+time.Minute:
		return fmt.Errorf("the newest point in the store is %v old; the archiver's log says why", a.Age().Round(time.Second))
	}
	return nil
}

// Metrics returns a handler for Prometheus, which also serves /healthz/ready.
func (a *Archiver) Metrics() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/healthz/ready", func(w http.ResponseWriter, _ *http.Request) {
		if err := a.checkReady(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		} else {
			_, _ = fmt.Fprintln(w, "ready")
		}
	})
	mux.Handle("/", serveMetrics(
		gauge("warren_archive_ready", "1 if the store has what a restore of a recent point needs.", func() float64 {
			if a.checkReady() != nil {
				return 0
			}
			return 1
		}),
		gauge("warren_archive_age_seconds", "Age of the newest point that the store can restore.",
			func() float64 { return a.Age().Seconds() }),
		gauge("warren_archive_interval_seconds", "Configured time between two uploads.", a.interval().Seconds),
		gauge("warren_archive_base_age_seconds", "Time since a base was stored.",
			func() float64 { return time.Since(a.spool.view().BaseStored).Seconds() }),
		gauge("warren_archive_prune_age_seconds", "Time since the archive was pruned.",
			func() float64 { return time.Since(a.spool.view().Pruned).Seconds() }),
		gauge("warren_archive_base_interval_seconds", "Configured time between two bases.", a.config.BaseEvery.Seconds),
		gauge("warren_archive_spool_bytes", "Size of the objects that await their upload.", func() float64 {
			v := a.spool.view()
			return float64(v.bytes[baseKind] + v.bytes[logKind])
		}),
		prometheus.NewCounterFunc(
			prometheus.CounterOpts{Name: "warren_archive_gaps_total", Help: "Chains that have ended with a gap."},
			func() float64 { return float64(a.gaps.Load()) })))
	return mux
}

// Metrics returns a handler for Prometheus.
func (s *Standby) Metrics() http.Handler {
	return serveMetrics(gauge("warren_standby_age_seconds", "Age of the standby's state, or without one the time since its start.",
		func() float64 { return time.Since(*s.asOf.Load()).Abs().Seconds() }))
}

func gauge(name, help string, value func() float64) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value)
}

func serveMetrics(metrics ...prometheus.Collector) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics...)
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
}
