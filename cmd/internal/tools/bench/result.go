package bench

import (
	"fmt"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
	"github.com/warrenmq/warren/cmd/internal/tools/ledger"
)

// Percentiles summarizes latencies, in milliseconds.
type Percentiles struct {
	P50  float64 `json:"p50"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p999"`
	Max  float64 `json:"max"`
}

// Result holds the measurements of a run. Rates cover the publishing phase, while counts also
// include later confirms and deliveries. With a backlog, the consume rate and the server usage
// cover the time spent consuming it.
type Result struct {
	System             string      `json:"system,omitempty"`  // set if bench started the cluster
	Version            string      `json:"version,omitempty"` // of that system, if it is RabbitMQ
	Workload           string      `json:"workload,omitempty"`
	ConfirmedPerSecond float64     `json:"confirmed_per_second"`
	ConsumedPerSecond  float64     `json:"consumed_per_second"`
	ConfirmMS          Percentiles `json:"confirm_ms"`
	EndToEndMS         Percentiles `json:"end_to_end_ms"`
	Errors             uint64      `json:"errors"`
	FirstError         string      `json:"first_error,omitempty"`

	Seconds    float64 `json:"seconds"`
	Published  uint64  `json:"published"`
	Confirmed  uint64  `json:"confirmed"`
	Delivered  uint64  `json:"delivered"`
	Duplicated uint64  `json:"duplicated"`
	Unmarked   uint64  `json:"duplicated_unmarked"`
	// Lost counts confirmed messages that were not delivered, once per queue. It is 0 without
	// consumers, and with Load.AckEach.
	Lost           uint64  `json:"lost"`
	GapMS          float64 `json:"gap_ms"`
	PublisherGapMS float64 `json:"publisher_gap_ms"` // longest confirm gap of one publisher
	ConsumerGapMS  float64 `json:"consumer_gap_ms"`  // longest delivery gap of one consumer
	// Disconnected counts the AMQP publishers and consumers that lost their connection or channel
	// at least once. It is nil for other protocols, whose clients reconnect by themselves.
	Disconnected *int `json:"disconnected,omitempty"`

	// NeighbourPerSecond is the growth of the queue of Load.Neighbour, in messages.
	NeighbourPerSecond float64 `json:"neighbour_per_second,omitempty"`

	// Phases holds the measurements of a Day.
	Phases []Phase `json:"phases,omitempty"`

	// RestartMS is the time from when all nodes had stopped to the first delivery.
	RestartMS float64 `json:"restart_to_first_message_ms,omitempty"`

	// CoalesceWrites reports whether the AMQP client's socket writes were coalesced. It is nil for
	// other protocols, whose clients batch writes themselves.
	CoalesceWrites *bool `json:"coalesce_writes,omitempty"`

	// With a Pattern, one of these replaces the rates, latencies and counts of messages.
	Operations *Operations `json:"operations,omitempty"`
	IdleCPU    *IdleCPU    `json:"idle_cpu_percent,omitempty"`

	// FsyncDelayMS was added to each fsync, and LinkDelayMS to each round trip between nodes.
	FsyncDelayMS float64 `json:"fsync_delay_ms,omitempty"`
	LinkDelayMS  float64 `json:"link_delay_ms,omitempty"`

	Servers *ServerUsage `json:"servers,omitempty"` // nil if the processes cannot be observed
	Load    Load         `json:"load"`
}

// Failure returns an error if a message was lost or a client operation failed, or if the leader
// changed during a Day.
func (r *Result) Failure() error {
	switch {
	case r.Lost > 0:
		return fmt.Errorf("%d confirmed messages were not delivered", r.Lost)
	case r.Errors > 0:
		return fmt.Errorf("%d errors; first error: %s", r.Errors, r.FirstError)
	}
	for _, p := range r.Phases {
		if p.Elections > 0 {
			return fmt.Errorf("the cluster held an election during or just before the phase %s", p.Name)
		}
	}
	return nil
}

// ServerUsage is the combined resource usage of all server processes.
type ServerUsage struct {
	Processes int `json:"processes"`
	// CPUPerMessage is the CPU time in microseconds per delivered message, or per confirmed message
	// if there are no consumers, or per operation of a Pattern.
	CPUPerMessage float64 `json:"cpu_us_per_message"`
	Cores         float64 `json:"cores"` // average number of busy cores
	WrittenRatio  float64 `json:"written_per_payload_byte"`
	ResidentMiB   float64 `json:"resident_mib"` // at the end of the run
}

// serverUsage computes the usage between two samples. It returns nil if a sample is missing.
func (r *run) serverUsage(before, after usage.Usage, took time.Duration) *ServerUsage {
	totals := r.totals()
	messages := totals.Confirmed
	if r.o.Consumers > 0 {
		messages = totals.Delivered
	}
	if before.Processes == 0 || after.Processes == 0 || messages == 0 || took <= 0 {
		return nil
	}
	cpu := after.CPU - before.CPU
	return &ServerUsage{
		Processes:     after.Processes,
		CPUPerMessage: float64(cpu.Nanoseconds()) / 1e3 / float64(messages),
		Cores:         cpu.Seconds() / took.Seconds(),
		WrittenRatio:  float64(after.Written-before.Written) / float64(totals.Confirmed*uint64(r.o.Size)),
		ResidentMiB:   float64(after.Resident) / (1 << 20),
	}
}

// totals sums the message counts of all ledgers. Every ledger records the same confirms, so
// confirms are counted only once.
func (r *run) totals() ledger.Totals {
	sum := r.ledgers[0].Totals()
	for _, l := range r.ledgers[1:] {
		t := l.Totals()
		sum.Delivered += t.Delivered
		sum.Duplicated += t.Duplicated
		sum.Unmarked += t.Unmarked
		sum.Lost += t.Lost
	}
	return sum
}

func (r *run) fill(result *Result) {
	totals := r.totals()
	result.Load = r.o.Load
	if a, ok := r.o.Protocol.(*AMQP); ok {
		result.CoalesceWrites, result.Disconnected = new(a.CoalesceWrites), new(int(a.disconnected.Swap(0)))
	}
	result.Published, result.Confirmed = r.published.Load(), totals.Confirmed
	result.Errors = r.failed.Load()
	result.GapMS, result.PublisherGapMS = float64(r.gap.Load())/1e6, float64(r.publisherGap.Load())/1e6
	if r.o.Consumers > 0 {
		result.ConsumerGapMS = float64(r.consumerGap.Load()) / 1e6
		result.Delivered, result.Duplicated, result.Unmarked, result.Lost = totals.Delivered, totals.Duplicated, totals.Unmarked, totals.Lost
	}
	if r.o.AckEach {
		result.Lost = 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	result.ConfirmMS = percentiles(r.confirms)
	if r.o.Backlog == 0 { // with a backlog, end-to-end latency would only measure time in the queue
		result.EndToEndMS = percentiles(r.endToEnd)
	}
	if r.firstErr != nil {
		result.FirstError = r.firstErr.Error()
	}
}

func percentiles(h *hdrhistogram.Histogram) Percentiles {
	ms := func(q float64) float64 { return float64(h.ValueAtQuantile(q)) / 1e3 }
	return Percentiles{P50: ms(50), P99: ms(99), P999: ms(99.9), Max: float64(h.Max()) / 1e3}
}
