package closes

import (
	"bytes"
	"regexp"
	"time"
)

var (
	logLine = regexp.MustCompile(`^time=(\S+) level=\w+ msg="([^"]*)"`)
	logTook = regexp.MustCompile(` took=(\S+)`)
)

// AddLog adds the events in a node's log. It must be called after the last call of Begin, and
// ignores lines that it does not understand.
func (t *Timeline) AddLog(node int, log []byte) {
	var exits []time.Time // the bounds of the Down spans that the log has not reached yet
	for _, p := range t.spans {
		if p.node == node && p.state == Down {
			exits = append(exits, p.from, p.to)
		}
	}
	// A killed node does not log the end of its leadership.
	exitBefore := func(at time.Time) {
		for ; len(exits) > 0 && exits[0].Before(at); exits = exits[1:] {
			t.End(node, elected, exits[0])
			t.End(node, serving, exits[0])
			t.End(node, behind, exits[0])
		}
	}
	for line := range bytes.Lines(log) {
		match := logLine.FindSubmatch(line)
		if match == nil {
			continue
		}
		at, err := time.Parse(time.RFC3339, string(match[1]))
		if err != nil {
			continue
		}
		var took time.Duration
		if value := logTook.FindSubmatch(line); value != nil {
			took, _ = time.ParseDuration(string(value[1]))
		}
		exitBefore(at)
		t.addEvent(node, string(match[2]), at, took)
	}
	exitBefore(forever)
}

func (t *Timeline) addEvent(node int, message string, at time.Time, took time.Duration) {
	past := func(s State, cause string) { t.spans = append(t.spans, span{node, s, cause, at.Add(-took), at}) }
	switch message {
	case "became leader":
		t.End(node, serving, at)
		t.Begin(node, elected, "", at)
	case "serving clients":
		if t.open(node, elected) == nil { // the leadership restarted within its term
			t.End(node, serving, at)
			t.Begin(node, elected, "", at.Add(-maxWait))
		}
		t.End(node, elected, at)
		t.Begin(node, serving, "", at)
	case "lost leadership":
		t.End(node, elected, at)
		t.End(node, serving, at)
	case "this process was paused or starved of CPU":
		past(Frozen, "CPU starvation")
	case "too far behind the leader to serve stream consumers":
		t.Begin(node, behind, "a lagging replica", at)
	case "serving stream consumers again":
		t.End(node, behind, at)
	case "restored the state":
		past(replaced, "snapshot install")
	case "replaced the state with a copy from another node":
		past(replaced, "repair")
	}
}
