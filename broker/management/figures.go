package management

import (
	"math"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker/internal/stats/traffic"
)

const (
	maxSpanSeconds = 24 * 60 * 60 // of a history's age and increment
	maxSamples     = 500_000      // in all histories of one response
)

// figure is a number in a response: the sum of some metrics.
type figure struct {
	name string
	of   []traffic.Metric
}

func sumOf(name string, of ...traffic.Metric) figure { return figure{name, of} }

// The groups of figures. RabbitMQ reports all figures of a group or none.
var (
	lengthFigures = []figure{sumOf("messages", traffic.Ready, traffic.Unacked),
		sumOf("messages_ready", traffic.Ready), sumOf("messages_unacknowledged", traffic.Unacked)}
	backlogFigures = []figure{sumOf("messages_backlog", traffic.Ready)} // of Report.Backlog
	enqueueFigures = []figure{sumOf("publish", traffic.Publish)}
	publishFigures = []figure{sumOf("publish", traffic.Publish), sumOf("confirm", traffic.Confirm),
		sumOf("return_unroutable", traffic.ReturnUnroutable), sumOf("drop_unroutable", traffic.DropUnroutable)}
	deliveryFigures = []figure{sumOf("deliver", traffic.Deliver), sumOf("deliver_no_ack", traffic.DeliverNoAck),
		sumOf("get", traffic.Get), sumOf("get_no_ack", traffic.GetNoAck), sumOf("get_empty", traffic.GetEmpty),
		sumOf("deliver_get", traffic.Deliver, traffic.DeliverNoAck, traffic.Get, traffic.GetNoAck),
		sumOf("redeliver", traffic.Redeliver), sumOf("ack", traffic.Ack)}
	exchangeFigures = []figure{sumOf("publish_in", traffic.PublishIn), sumOf("publish_out", traffic.PublishOut)}
	dataFigures     = []figure{sumOf("recv_oct", traffic.ReceivedBytes), sumOf("send_oct", traffic.SentBytes)}
	churnFigures    = []figure{
		sumOf("connection_created", traffic.ConnectionsOpened), sumOf("connection_closed", traffic.ConnectionsClosed),
		sumOf("channel_created", traffic.ChannelsOpened), sumOf("channel_closed", traffic.ChannelsClosed),
		sumOf("queue_declared", traffic.QueuesDeclared), sumOf("queue_created", traffic.QueuesCreated),
		sumOf("queue_deleted", traffic.QueuesDeleted)}
)

// figureWriter adds figures to the objects of one response, as its query asks for them.
type figureWriter struct {
	disabled, queueTotals bool // disable_stats and enable_queue_totals
	headFields            bool // the query needs a field for which a queue's oldest message is read

	// The requested histories. A zero Span means none.
	lengths, messageRates, dataRates, churnRates traffic.Span

	samples int // in the histories so far, including those left out for exceeding maxSamples
}

// figures returns the request's figureWriter, or an error if its query is invalid.
func (c *call) figures() (*figureWriter, error) {
	if c.figureWriter != nil {
		return c.figureWriter, nil
	}
	q := c.r.URL.Query()
	w := &figureWriter{disabled: queryFlag(q, "disable_stats"), queueTotals: queryFlag(q, "enable_queue_totals")}
	w.headFields = needsField(q, "head_message_timestamp") || needsField(q, "holds_dead_letters")
	for _, p := range []struct {
		prefix string
		span   *traffic.Span
	}{{"lengths", &w.lengths}, {"msg_rates", &w.messageRates}, {"data_rates", &w.dataRates},
		{"node_stats", &w.churnRates}} {
		age, err := querySeconds(q, p.prefix+"_age")
		if err != nil {
			return nil, err
		}
		step, err := querySeconds(q, p.prefix+"_incr")
		if err != nil {
			return nil, err
		}
		if age > 0 && step > 0 {
			*p.span = traffic.Span{Age: age, Step: step}
		}
	}
	c.figureWriter = w
	return w, nil
}

// querySeconds returns a parameter of a history, or 0 if it is absent or empty.
func querySeconds(q url.Values, name string) (time.Duration, error) {
	text := q.Get(name)
	if text == "" {
		return 0, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > maxSpanSeconds {
		return 0, badRequest("%s must be a number of seconds between 1 and %d, not %.40q", name, maxSpanSeconds, text)
	}
	return time.Duration(n) * time.Second, nil
}

// hasHistories reports whether the query asks for a history.
func (w *figureWriter) hasHistories() bool {
	return w.lengths.Step+w.messageRates.Step+w.dataRates.Step+w.churnRates.Step > 0
}

// err returns an error if the response would have too many samples.
func (w *figureWriter) err() error {
	if w.samples > maxSamples {
		return badRequest("the histories would have more than %d samples; request a page, a shorter age "+
			"or a longer increment", maxSamples)
	}
	return nil
}

// add sets the figures in o, each with its details, and returns o.
func (w *figureWriter) add(o object, r *traffic.Report, span traffic.Span, figures []figure) object {
	for _, f := range figures {
		details := object{"rate": rounded(r.Rate(f.of...))}
		if span.Step > 0 {
			w.samples += span.Points()
			if w.samples <= maxSamples {
				addHistory(details, r.History(span, f.of...))
				details["sampled_since"] = r.SampledSince().UnixMilli()
			}
		}
		o[f.name], o[f.name+"_details"] = r.Current.Sum(f.of...), details
	}
	return o
}

// rounded rounds a rate or share to two decimals. Further ones reflect only timer jitter.
func rounded(x float64) float64 { return math.Round(x*100) / 100 }

// hasCounted reports whether a figure of a group is not zero.
func hasCounted(r *traffic.Report, group []figure) bool {
	return slices.ContainsFunc(group, func(f figure) bool { return r.Current.Sum(f.of...) > 0 })
}

// addMessageStats sets message_stats in o to the groups that have counted something, if any.
func (w *figureWriter) addMessageStats(o object, r *traffic.Report, groups ...[]figure) {
	var stats object
	for _, group := range groups {
		if !hasCounted(r, group) {
			continue
		}
		if stats == nil {
			stats = object{}
			o["message_stats"] = stats
		}
		w.add(stats, r, w.messageRates, group)
	}
}

// sample is a point of a history in RabbitMQ's format.
type sample struct {
	Value int64 `json:"sample"`
	Time  int64 `json:"timestamp"` // Unix milliseconds
}

// addHistory adds points, newest first, and their averages to the details of a figure.
func addHistory(details object, points []traffic.Point) {
	samples, sum := make([]sample, len(points)), 0.0
	for i, p := range points {
		samples[i] = sample{p.Value, p.Time.UnixMilli()}
		sum += float64(p.Value)
	}
	rate := 0.0
	if newest, oldest := points[0], points[len(points)-1]; len(points) > 1 {
		rate = float64(newest.Value-oldest.Value) / newest.Time.Sub(oldest.Time).Seconds()
	}
	details["samples"], details["avg"], details["avg_rate"] = samples, sum/float64(len(points)), rate
}

// addIdleSince sets idle_since in o if the reported object is idle.
func addIdleSince(o object, r *traffic.Report) {
	if since, idle := r.IdleSince(); idle {
		o["idle_since"] = since.UTC().Format("2006-01-02T15:04:05.000-07:00")
	}
}
