package metrics

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// definition describes a metric. It is a counter if its name ends in _total, and otherwise a gauge.
type definition struct {
	name string
	// families lists, separated by spaces, the values of ?family= that select the metric at
	// DetailedPath.
	families string
	help     string
}

// everyFamily marks a metric that DetailedPath always serves, and does not rename.
const everyFamily = "*"

// figure is a metric whose value is read from a T.
type figure[T any] struct {
	name, families, help string
	value                func(*T) float64
}

func (f *figure[T]) definition() definition { return definition{f.name, f.families, f.help} }

// scrape writes the metrics of one request.
type scrape struct {
	view
	out chan<- prometheus.Metric
}

// series writes one sample of a metric.
type series func(value float64, labelValues ...string)

// metric returns a function that writes the samples of a metric. ok is false if the view leaves the
// metric out; the function then does nothing.
func (s *scrape) metric(d definition, labels ...string) (write series, ok bool) {
	name, ok := s.nameOf(&d)
	if !ok {
		return func(float64, ...string) {}, false
	}
	desc, kind := prometheus.NewDesc(name, d.help, labels, nil), prometheus.GaugeValue
	if d.isCounter() {
		kind = prometheus.CounterValue
	}
	return func(value float64, labelValues ...string) {
		m, err := prometheus.NewConstMetric(desc, kind, value, labelValues...)
		if err != nil {
			m = prometheus.NewInvalidMetric(desc, err)
		}
		s.out <- m
	}, true
}

func (d *definition) isCounter() bool { return strings.HasSuffix(d.name, "_total") }

// single writes a metric without labels.
func (s *scrape) single(d definition, value float64) {
	write, _ := s.metric(d)
	write(value)
}

// labelled is an object with the label values of its series.
type labelled[T any] struct {
	object *T
	values []string
}

// writeEach writes one sample of each figure for each object.
func writeEach[T any](s *scrape, figures []figure[T], objects []labelled[T], labels ...string) {
	for _, f := range figures {
		if write, ok := s.metric(f.definition(), labels...); ok {
			for _, o := range objects {
				write(f.value(o.object), o.values...)
			}
		}
	}
}

// writeOne writes the figures of one object, without labels.
func writeOne[T any](s *scrape, figures []figure[T], object *T) {
	writeEach(s, figures, []labelled[T]{{object: object}})
}

// writeSums writes each figure's sum over all objects. The figures must be gauges, because the sum
// of a counter would fall when an object is deleted.
func writeSums[T any](s *scrape, figures []figure[T], objects []T) {
	for _, f := range figures {
		sum := 0.0
		for i := range objects {
			sum += f.value(&objects[i])
		}
		s.single(f.definition(), sum)
	}
}

// omitted writes how many objects of a kind have no series because of the limit.
func (s *scrape) omitted(kind string, n int) {
	write, _ := s.metric(definition{"warren_metrics_omitted_objects", everyFamily,
		"Objects that have no series of their own because of --metrics-max-queues."}, "kind")
	write(float64(n), kind)
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
