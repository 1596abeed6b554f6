package bench

import (
	"slices"
	"testing"
	"time"
)

func TestFreeing(t *testing.T) {
	const (
		s    = time.Second
		unit = 32 << 20 // a percent of the expected space
	)
	for name, c := range map[string]struct {
		changes  map[time.Duration]int64 // of the free space, in percent
		span     drop                    // likewise
		over     time.Duration
		timedOut bool
	}{
		"at once":          {changes: map[time.Duration]int64{10 * s: 95}, span: drop{9 * s, 10 * s, 95}, over: 13 * s},
		"in two stages":    {changes: map[time.Duration]int64{2 * s: 75, 12 * s: 20}, span: drop{s, 12 * s, 95}, over: 15 * s},
		"just enough":      {changes: map[time.Duration]int64{2 * s: 70}, span: drop{s, 2 * s, 70}, over: 14 * s},
		"too little":       {changes: map[time.Duration]int64{2 * s: 69}, span: drop{s, 2 * s, 69}, over: 32 * s, timedOut: true},
		"nothing":          {over: 30 * s, timedOut: true},
		"after more usage": {changes: map[time.Duration]int64{s: 20, 2 * s: -50, 4 * s: 90}, span: drop{3 * s, 4 * s, 90}, over: 7 * s},
		"with stray drops": {changes: map[time.Duration]int64{s: 5, 10 * s: 40, 11 * s: 40, 20 * s: 5}, span: drop{9 * s, 11 * s, 80}, over: 23 * s},
	} {
		t.Run(name, func(t *testing.T) {
			free := int64(1 << 40)
			f := freeing{expected: 100 * unit, lowest: free}
			for at := s; !f.over(0); at += s {
				free += c.changes[at] * unit
				f.add(at, free)
			}
			c.span.bytes *= unit
			if got := f.span(); got != c.span {
				t.Errorf("span = %v, want %v", got, c.span)
			}
			if f.sampled != c.over {
				t.Errorf("the wait ended at %v, want %v", f.sampled, c.over)
			}
			if got := !f.reached(enoughPercent); got != c.timedOut {
				t.Errorf("timed out = %v, want %v", got, c.timedOut)
			}
		})
	}
}

func TestPhaseHasTheMessagesPlannedInIt(t *testing.T) {
	var messages timeline
	messages.add(time.Second-1, time.Minute)
	for i := range time.Duration(200) {
		messages.add(time.Second+i*time.Millisecond, (i+1)*10*time.Microsecond)
	}
	messages.add(3*time.Second, time.Minute)
	p := Phase{from: time.Second, to: 3 * time.Second}
	messages.summarize(&p)
	if want := (Percentiles{P50: 1, P99: 1.98, P999: 2, Max: 2}); p.LatencyMS != want {
		t.Errorf("latency = %+v, want %+v", p.LatencyMS, want)
	}
}

func TestCompareDays(t *testing.T) {
	day := func(system string, idle, purge float64, space FreedSpace) Result {
		return Result{System: system, Phases: []Phase{
			{Name: idlePhase, LatencyMS: Percentiles{P99: idle}},
			{Name: "purge", LatencyMS: Percentiles{P99: purge}, Space: &space},
		}}
	}
	got := CompareDays([]Result{
		day("warren", 2, 900, FreedSpace{MBPerSecond: 100}),
		day(rabbitMQ, 4, 80, FreedSpace{MBPerSecond: 50}),
		day("warren", 1, 20, FreedSpace{TimedOut: true}),
		day("warren", 3, 10, FreedSpace{MBPerSecond: 300}),
	}, []string{"warren", "baseline", rabbitMQ})
	want := []DayRow{
		{Phase: idlePhase, System: "warren", Rounds: 3, P99: 2, ToIdle: 1, ToRabbitMQ: 0.5},
		{Phase: idlePhase, System: rabbitMQ, Rounds: 1, P99: 4, ToIdle: 1},
		{Phase: "purge", System: "warren", Rounds: 3, P99: 20, ToIdle: 10, ToRabbitMQ: 0.25, FreedMBPerSecond: 100, NotFreed: 1},
		{Phase: "purge", System: rabbitMQ, Rounds: 1, P99: 80, ToIdle: 20, FreedMBPerSecond: 50},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestElectionFailsADay(t *testing.T) {
	r := Result{Phases: []Phase{{Name: idlePhase}, {Name: "purge", Elections: 1}}}
	if r.Failure() == nil {
		t.Error("a day with an election did not fail")
	}
}
