package closes

import (
	"bytes"
	"log/slog"
	"testing"
	"time"
)

// at returns a time in seconds after the start of a run.
func at(seconds float64) time.Time {
	return time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(seconds * float64(time.Second)))
}

type fault struct {
	node     int
	state    State
	from, to float64
}

type line struct {
	node    int
	at      float64
	message string
	took    time.Duration
}

// timeline returns the timeline of a cluster that node 0 leads from the start.
func timeline(t testing.TB, faults []fault, lines []line) *Timeline {
	var tl Timeline
	for _, f := range faults {
		tl.Begin(f.node, f.state, "fault", at(f.from))
		tl.End(f.node, f.state, at(f.to))
	}
	var logs [3]bytes.Buffer
	for _, l := range append(leads(0, 0), lines...) {
		record := slog.NewRecord(at(l.at), slog.LevelInfo, l.message, 0)
		record.Add("took", l.took)
		if err := slog.NewTextHandler(&logs[l.node], nil).Handle(t.Context(), record); err != nil {
			t.Fatal(err)
		}
	}
	for node := range logs {
		tl.AddLog(node, logs[node].Bytes())
	}
	return &tl
}

// leads returns the log of a node that is elected and serves half a second later.
func leads(node int, from float64) []line {
	return []line{{node, from, "became leader", 0}, {node, from + 0.5, "serving clients", 0}}
}

func TestJudge(t *testing.T) {
	consumer := func(node int, served, ended float64) Close {
		return Close{Node: node, Served: at(served), Ended: at(ended), Consumes: true}
	}
	publisher := func(node int, served, ended float64) Close {
		return Close{Node: node, Served: at(served), Ended: at(ended)}
	}
	lost := func(c Close) Close { c.Lost = true; return c }
	killed, cut := []fault{{0, Down, 10, 13}}, []fault{{0, Network, 10, 14}}
	change := leads(1, 11)
	with := func(l line) []line { return append(leads(1, 11), l) }
	for name, c := range map[string]struct {
		faults []fault
		lines  []line
		close  Close
		want   Reason
	}{
		"no fault":                    {nil, nil, consumer(1, 10, 11), ""},
		"no fault, long wait":         {nil, nil, consumer(1, 10, 30), ""},
		"transfer, old leader":        {nil, with(line{0, 11, "lost leadership", 0}), consumer(0, 10, 12), ""},
		"killed node":                 {killed, change, lost(publisher(0, 9.9, 10.1)), NodeStopped},
		"killed leader, new leader":   {killed, change, consumer(1, 9.9, 12), ""},
		"killed leader, follower":     {killed, change, consumer(2, 9.9, 12), ""},
		"after the restart":           {killed, change, consumer(0, 14, 15), ""},
		"catching up after a restart": {killed, leads(1, 14), consumer(0, 13.5, 15), ""},
		"cut-off consumer":            {cut, change, consumer(0, 9.9, 14.2), NodeLate},
		"cut-off consumer, reset":     {cut, change, lost(consumer(0, 9.9, 14.2)), NodeLate},
		"leader that did not wait":    {cut, []line{{1, 11, "became leader", 0}, {1, 11.1, "serving clients", 0}}, consumer(0, 9.9, 14.2), ""},
		"cut-off publisher":           {cut, change, publisher(0, 9.9, 14.2), ""},
		"cut-off leader, follower":    {cut, change, consumer(2, 9.9, 12), ""},
		"cut without a change":        {[]fault{{2, Network, 10, 15}}, nil, consumer(2, 9.9, 16), ""},
		"cut long before the change":  {[]fault{{2, Network, 3, 8}}, change, consumer(2, 10.9, 12), ""},
		"cut after the change":        {[]fault{{2, Network, 12, 14}}, change, consumer(2, 10.9, 14), ""},
		"served since the cut":        {cut, change, consumer(0, 14.5, 15), ""},
		"long cut":                    {[]fault{{2, Network, 10, 30}}, nil, publisher(2, 9.9, 20), NoLeader},
		"long cut of another node":    {[]fault{{2, Network, 10, 30}}, nil, publisher(1, 9.9, 20), ""},
		"frozen new leader":           {[]fault{{1, Frozen, 11.1, 11.4}}, change, consumer(2, 10, 12), NodeLate},
		"frozen, on the new leader":   {[]fault{{1, Frozen, 11.1, 11.4}}, change, consumer(1, 10, 12), ""},
		"frozen, no close frame":      {[]fault{{2, Frozen, 10, 14}}, change, lost(consumer(2, 9.9, 14)), ""},
		"no leader":                   {[]fault{{0, Down, 10, 30}}, leads(1, 25), publisher(2, 9.9, 20), NoLeader},
		"briefly no leader":           {[]fault{{0, Down, 10, 30}}, leads(1, 15), publisher(2, 9.9, 20), ""},
		"starved": {nil, with(line{2, 13, "this process was paused or starved of CPU", 2 * time.Second}),
			consumer(2, 10, 13), NodeLate},
		"stalled":                   {nil, with(line{2, 13, "disk stall ended", 2 * time.Second}), consumer(2, 10, 13), ""},
		"install on the node":       {nil, with(line{2, 10.5, "restored the state", 0}), publisher(2, 10, 12), ""},
		"install on the new leader": {nil, append([]line{{1, 10.5, "restored the state", 0}}, change...), publisher(2, 10, 12), StateReplaced},
		"install without a change":  {nil, []line{{2, 11, "restored the state", 0}}, publisher(2, 10, 12), ""},
		"earlier install":           {nil, append([]line{{1, 5, "restored the state", 0}}, change...), publisher(2, 10, 12), ""},
	} {
		if got, fault := timeline(t, c.faults, c.lines).Judge(c.close); got != c.want {
			t.Errorf("%s: got %q (%s), want %q", name, got, fault, c.want)
		}
	}
}

// A leadership that restarts within its term counts, and one that never serves does not.
func TestLeaderChanges(t *testing.T) {
	tl := timeline(t, nil, append(leads(1, 5), line{1, 8, "serving clients", 0}, line{2, 9, "became leader", 0}))
	if all, late := tl.LeaderChanges(at(1), at(20)), tl.LeaderChanges(at(6), at(20)); all != 2 || late != 1 {
		t.Errorf("got %d and %d leader changes, want 2 and 1", all, late)
	}
}

// No log makes the timeline claim that a node stopped.
func FuzzAddLog(f *testing.F) {
	f.Add([]byte("time=2026-01-01T00:00:01.000Z level=INFO msg=\"restored the state\" took=1.5s\ntime=x level=INFO msg=\"\""))
	f.Fuzz(func(t *testing.T, log []byte) {
		var tl Timeline
		tl.AddLog(0, log)
		if reason, _ := tl.Judge(Close{Served: at(0), Ended: at(2)}); reason == NodeStopped {
			t.Errorf("got %q", reason)
		}
	})
}
