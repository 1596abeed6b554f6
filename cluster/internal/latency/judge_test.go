package latency

import (
	"testing"
	"testing/synctest"
	"time"
)

const ms = time.Millisecond

// survey describes the nodes a, b, c and so on, of which a leads. A round trip takes as long as the
// slower of the two nodes' links.
func survey(fsyncs, links []time.Duration) Survey {
	s := Survey{Leader: "a", Voters: len(fsyncs), Followers: map[string]Figures{}, Took: Round}
	for i := range fsyncs {
		f := Figures{Fsync: fsyncs[i] * ms, RoundTrips: map[string]time.Duration{}}
		for j := 1; j < len(links); j++ {
			if j != i {
				f.RoundTrips[string(rune('a'+j))] = max(links[i], links[j]) * ms
			}
		}
		s.Followers[string(rune('a'+i))] = f
	}
	s.Own = s.Followers["a"]
	delete(s.Followers, "a")
	return s
}

func TestSuccessor(t *testing.T) {
	type d = []time.Duration
	for name, c := range map[string]struct {
		fsyncs, links d
		change        func(*Survey)
		want          string
	}{
		"slow disk":             {fsyncs: d{200, 1, 1}, links: d{1, 1, 1}, want: "b"},
		"slow links":            {fsyncs: d{1, 1, 1}, links: d{200, 1, 1}, want: "b"},
		"slower, but fast":      {fsyncs: d{15, 0, 0}, links: d{1, 1, 1}},
		"twice as slow":         {fsyncs: d{200, 100, 100}, links: d{1, 1, 1}},
		"slow majority":         {fsyncs: d{200, 1, 1}, links: d{1, 200, 1}},
		"slow minority of five": {fsyncs: d{200, 200, 1, 1, 1}, links: d{1, 1, 1, 1, 1}, want: "c"},
		"two nodes":             {fsyncs: d{200, 1}, links: d{1, 1}},
		"busy CPU":              {fsyncs: d{60, 1, 1}, links: d{60, 1, 1}, change: func(s *Survey) { s.CPUWait = 15 * ms }},
		"busy links":            {fsyncs: d{1, 1, 1}, links: d{60, 1, 1}, change: func(s *Survey) { s.LogRate = 50 << 20 }},
		"silent follower":       {fsyncs: d{200, 1, 1}, links: d{1, 1, 1}, change: func(s *Survey) { delete(s.Followers, "c") }},
		"declining follower": {fsyncs: d{200, 1, 1}, links: d{1, 1, 1}, want: "c",
			change: func(s *Survey) { s.Followers["b"] = Figures{RoundTrips: s.Followers["b"].RoundTrips, Declines: true} }},
	} {
		s := survey(c.fsyncs, c.links)
		if c.change != nil {
			c.change(&s)
		}
		if got, _ := s.successor(); got != c.want {
			t.Errorf("%s: got successor %q, want %q", name, got, c.want)
		}
	}
}

func TestOnlyLastingSlownessCausesTransfers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		even := []time.Duration{1, 1, 1}
		slow, fast := survey([]time.Duration{200, 1, 1}, even), survey(even, even)
		var j Judge
		failTransfers := func(s Survey, rounds int) (attempts int) {
			for range rounds {
				time.Sleep(Round)
				if successor, _ := j.Observe(s); successor != "" {
					attempts++
					j.Transferred(false)
				}
			}
			return attempts
		}
		for range 10 {
			if got := failTransfers(slow, 3) + failTransfers(fast, 3); got > 0 {
				t.Fatalf("got %d transfers for 6 s of slowness, want none", got)
			}
		}
		if got := failTransfers(slow, 300); got != 5 {
			t.Errorf("got %d attempts in ten minutes, want 5", got)
		}
		for _, want := range []time.Duration{2 * time.Minute, 8 * time.Minute, 32 * time.Minute, time.Hour} {
			began := time.Now()
			for j.Transferred(true); j.Declines(); {
				time.Sleep(time.Minute)
			}
			if got := time.Since(began); got != want {
				t.Errorf("the node declined for %v, want %v", got, want)
			}
		}
	})
}

func TestSlowLinkIsReportedThroughShortSilences(t *testing.T) {
	even := []time.Duration{1, 1, 1}
	fast, slow, silent := survey(even, even), survey(even, []time.Duration{1, 200, 1}), survey(even, even)
	delete(silent.Own.RoundTrips, "b")
	const longest = int(maxSilence/Round) - 1
	var j Judge
	for _, step := range []struct {
		name     string
		survey   Survey
		rounds   int
		reported bool // after each round
	}{
		{"silence of an unknown link", silent, 5, false},
		{"first slow rounds", slow, 3, false},
		{"silence before the report", silent, 5, false},
		{"lasting slowness", slow, 1, true},
		{"retransmissions", silent, longest, true},
		{"late answer", slow, 1, true},
		{"further retransmissions", silent, longest, true},
		{"outage", silent, 5, false},
		{"slow return", slow, 3, false},
		{"lasting slowness after the return", slow, 1, true},
		{"first fast rounds", fast, 3, true},
		{"recovery", fast, 1, false},
	} {
		for round := range step.rounds {
			j.Observe(step.survey)
			if got := j.Findings(); (len(got) == 1 && got[0].NodeID == "b") != step.reported {
				t.Fatalf("%s, round %d: got %v, want a report of b: %t", step.name, round, got, step.reported)
			}
		}
	}
}
