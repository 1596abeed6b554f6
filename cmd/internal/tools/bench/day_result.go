package bench

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

const (
	idlePhase = "idle"
	// minPhase is the shortest interval for which latency is reported.
	minPhase = time.Second
	// rabbitMQ names the system to which DayRow.ToRabbitMQ refers.
	rabbitMQ = "rabbitmq"
)

// Phase holds the latency of the light messages that were planned within an interval of a Day.
type Phase struct {
	Name      string      `json:"name"`
	Began     time.Time   `json:"began"`
	Seconds   float64     `json:"seconds"`
	Messages  int64       `json:"messages"`
	LatencyMS Percentiles `json:"latency_ms"`
	// Elections is the growth of Warren's Raft term since the previous phase.
	Elections          int         `json:"elections"`
	Space              *FreedSpace `json:"space,omitempty"`
	NeighbourPerSecond float64     `json:"neighbour_per_second,omitempty"`

	from, to time.Duration // the interval, on the clock of the light messages
}

// FreedSpace describes the disk space that each node freed during a phase.
type FreedSpace struct {
	ExpectedMB  float64 `json:"expected_mb"`
	FreedMB     float64 `json:"freed_mb"`
	MBPerSecond float64 `json:"mb_per_second"`
	TimedOut    bool    `json:"timed_out"` // the wait ended although too little was freed
}

func (p *Phase) describe() string {
	text := fmt.Sprintf("%.1f s from %s; p50 %s, p99 %s, max %s ms", p.Seconds, p.Began.Format("15:04:05.000"),
		FormatNumber(p.LatencyMS.P50), FormatNumber(p.LatencyMS.P99), FormatNumber(p.LatencyMS.Max))
	if s := p.Space; s != nil {
		text += fmt.Sprintf("; each node freed %.0f of %.0f MB at %.0f MB/s", s.FreedMB, s.ExpectedMB, s.MBPerSecond)
		if s.TimedOut {
			text += ", and the wait for the rest timed out"
		}
	}
	if p.NeighbourPerSecond > 0 {
		text += fmt.Sprintf("; %s %s", neighbourRate.Name, FormatNumber(p.NeighbourPerSecond))
	}
	if p.Elections > 0 {
		text += fmt.Sprintf("; elections %d", p.Elections)
	}
	return text
}

// timeline keeps the latency of each message, because a phase's interval is known only afterwards.
type timeline struct {
	mu       sync.Mutex
	messages []timedMessage
}

type timedMessage struct{ planned, latency time.Duration }

func (t *timeline) add(planned, latency time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.messages = append(t.messages, timedMessage{planned, latency})
}

// summarize sets the figures of a phase from the messages that have arrived so far.
func (t *timeline) summarize(p *Phase) {
	t.mu.Lock()
	messages := t.messages // add changes none of these
	t.mu.Unlock()
	latencies := newHistogram()
	for _, m := range messages {
		if p.from <= m.planned && m.planned < p.to {
			_ = latencies.RecordValue(min(m.latency.Microseconds(), latencies.HighestTrackableValue()))
		}
	}
	p.Seconds, p.Messages, p.LatencyMS = (p.to - p.from).Seconds(), latencies.TotalCount(), percentiles(latencies)
}

// DayRow holds the medians of one phase on one system. The ratios divide medians of p99. A figure
// that does not apply is 0.
type DayRow struct {
	Phase            string  `json:"phase"`
	System           string  `json:"system"`
	Rounds           int     `json:"rounds"`
	Seconds          float64 `json:"seconds"`
	P50              float64 `json:"p50_ms"`
	P99              float64 `json:"p99_ms"`
	Max              float64 `json:"max_ms"`
	ToIdle           float64 `json:"p99_to_idle,omitempty"`
	ToRabbitMQ       float64 `json:"p99_to_rabbitmq,omitempty"`
	FreedMBPerSecond float64 `json:"freed_mb_per_second,omitempty"`
	NotFreed         int     `json:"not_freed,omitempty"` // rounds in which the wait timed out
}

// CompareDays returns one row for each phase and each system that went through it.
func CompareDays(results []Result, systems []string) (rows []DayRow) {
	type cell struct{ phase, system string }
	rounds := map[cell][]Phase{}
	var names []string
	for _, r := range results {
		for _, p := range r.Phases {
			rounds[cell{p.Name, r.System}] = append(rounds[cell{p.Name, r.System}], p)
			if !slices.Contains(names, p.Name) {
				names = append(names, p.Name)
			}
		}
	}
	for _, name := range names {
		for _, system := range systems {
			row := medianRow(rounds[cell{name, system}])
			if row.Rounds == 0 {
				continue
			}
			row.Phase, row.System = name, system
			if idle := medianRow(rounds[cell{idlePhase, system}]); idle.P99 > 0 {
				row.ToIdle = row.P99 / idle.P99
			}
			if other := medianRow(rounds[cell{name, rabbitMQ}]); other.P99 > 0 && system != rabbitMQ {
				row.ToRabbitMQ = row.P99 / other.P99
			}
			rows = append(rows, row)
		}
	}
	return rows
}

// medianRow returns the figures of the rounds of one phase.
func medianRow(rounds []Phase) DayRow {
	if len(rounds) == 0 {
		return DayRow{}
	}
	of := func(figure func(Phase) float64) float64 {
		var values []float64
		for _, p := range rounds {
			values = append(values, figure(p))
		}
		return median(values)
	}
	row := DayRow{
		Rounds:  len(rounds),
		Seconds: of(func(p Phase) float64 { return p.Seconds }),
		P50:     of(func(p Phase) float64 { return p.LatencyMS.P50 }),
		P99:     of(func(p Phase) float64 { return p.LatencyMS.P99 }),
		Max:     of(func(p Phase) float64 { return p.LatencyMS.Max }),
	}
	if rounds[0].Space == nil {
		return row
	}
	row.FreedMBPerSecond = of(func(p Phase) float64 { return p.Space.MBPerSecond })
	for _, p := range rounds {
		if p.Space.TimedOut {
			row.NotFreed++
		}
	}
	return row
}
