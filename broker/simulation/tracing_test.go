package simulation

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/leader/follow"
	"github.com/warrenmq/warren/fsm"
)

// tracing runs an unfiltered trace during the leaderships of some nodes, and compares the records with
// the event log of the native clients' history.
type tracing struct {
	cluster *Cluster
	began   time.Time
	history bytes.Buffer
	output  [Nodes]bytes.Buffer
	stop    context.CancelFunc
	running sync.WaitGroup
}

// startTracing must directly precede Run. With oneNode, only the first leader ever traces.
func startTracing(c *Cluster, oneNode bool) *tracing {
	ctx, stop := context.WithCancel(context.Background())
	t := &tracing{cluster: c, began: time.Now(), stop: stop}
	c.events = io.MultiWriter(&t.history, c.events)
	formed := c.Formed
	c.Formed = func() {
		for i := range Nodes {
			if !oneNode || i == c.Leader() {
				t.running.Go(func() { t.trace(ctx, i) })
			}
		}
		if formed != nil {
			formed()
		}
	}
	return t
}

func (t *tracing) trace(ctx context.Context, node int) {
	query := broker.FollowQuery{Body: 32, Describe: func(m *fsm.Message, _ int) []byte {
		id, _, _ := strings.Cut(string(m.Body), "|")
		text, _ := json.Marshal(id)
		return text
	}}
	for line := t.cluster.timeline; ctx.Err() == nil; <-time.After(poll) {
		line.mu.Lock()
		p := line.running[t.cluster.machines[node].name]
		line.mu.Unlock()
		if i, err := p.server.Broker().Inspect(ctx); err == nil {
			vhost, _ := i.Vhost("/")
			_ = i.Follow(ctx, broker.Client{}, vhost, query, &t.output[node]) // a refusal leaves no coverage
		}
	}
}

// coverage is a part of a trace without a gap.
type coverage struct {
	span
	steps map[tracedCopy][]fsm.MessageEvent
}

type tracedCopy struct{ id, queue string }

func (c *coverage) count(of tracedCopy, events ...fsm.MessageEvent) (n int) {
	for _, e := range c.steps[of] {
		if slices.Contains(events, e) {
			n++
		}
	}
	return n
}

// coverages splits a node's traces at their gaps.
func (t *tracing) coverages(node int) (list []*coverage, err error) {
	var c *coverage
	ids, last := map[string]string{}, fsm.MessageEvent("gap")
	for line := range bytes.Lines(t.output[node].Bytes()) {
		var r follow.Record
		if err := json.Unmarshal(line, &r); err != nil || r.Event == "start" && last != "gap" {
			return nil, fmt.Errorf("the trace has %s after %s (%v)", line, last, err)
		}
		if r.Event == "gap" && r.Message != "" { // it excuses no step of another message
			continue
		}
		if last = r.Event; r.Event == "gap" {
			c.end, list = r.Time, append(list, c)
			for _, l := range t.cluster.timeline.leaderships { // a deposed leader writes its gap late
				if l.start.After(c.start) && l.start.Before(c.end) {
					c.end = l.start
				}
			}
		}
		if r.Event == "gap" || r.Event == "start" {
			c = &coverage{span{start: r.Time}, map[tracedCopy][]fsm.MessageEvent{}}
		}
		if r.Content != nil {
			ids[r.Message] = strings.Trim(string(r.Content), `"`)
		}
		of := tracedCopy{ids[r.Message], r.Queue}
		c.steps[of] = append(c.steps[of], r.Event)
	}
	if last != "gap" {
		return nil, fmt.Errorf("the trace ends with %s", last)
	}
	return list, nil
}

// finish returns the number of clients' events that it has compared, and the disagreements.
func (t *tracing) finish() (compared int, violations []string) {
	t.stop()
	t.running.Wait()
	for node := range Nodes {
		list, err := t.coverages(node)
		if err != nil {
			violations = append(violations, err.Error())
		}
		for _, c := range list {
			compared += c.compare(t.began, t.history.String(), func(text string) { violations = append(violations, text) })
		}
	}
	return compared, violations[:min(len(violations), 10)]
}

// compare checks the messages that were published during c. Each event that a client saw during c needs
// its step, and no step may contradict the history.
func (c *coverage) compare(began time.Time, history string, violation func(string)) (compared int) {
	queues, deliveries := map[string][]string{}, map[tracedCopy]int{}
	for line := range strings.Lines(history) {
		w := strings.Fields(line)
		seconds, _ := strconv.ParseFloat(w[0], 64)
		at, id := began.Add(time.Duration(seconds*float64(time.Second))), w[1]
		during := at.After(c.start.Add(time.Millisecond)) && at.Before(c.end.Add(-time.Millisecond))
		expect := func(of tracedCopy, ok bool) {
			compared++
			if !ok {
				violation(fmt.Sprintf("%s, but its trace in %s is %v", strings.TrimSpace(line), of.queue, c.steps[of]))
			}
		}
		switch _, to, published := strings.Cut(line, " is published to ["); {
		case published && during:
			queues[id] = strings.Fields(strings.TrimSuffix(to, "]\n"))
		case queues[id] == nil:
		case strings.HasSuffix(line, " is refused\n"):
			for _, q := range queues[id] {
				expect(tracedCopy{id, q}, c.count(tracedCopy{id, q}, fsm.MessageStored) == 0)
			}
		case !during:
		case strings.HasSuffix(line, " is confirmed\n"):
			for _, q := range queues[id] {
				of := tracedCopy{id, q}
				expect(of, c.count(of, fsm.MessageStored) == 1 ||
					c.count(of, fsm.MessageDelayed)+c.count(tracedCopy{id, ""}, fsm.MessageDelayed) == 1)
			}
		case strings.Contains(line, " is delivered from "):
			of := tracedCopy{id, w[5]}
			deliveries[of]++
			expect(of, c.count(of, "delivered") >= deliveries[of])
		case strings.Contains(line, " is known to be "):
			of := tracedCopy{id, w[3]}
			expect(of, c.count(of, fsm.MessageEvent(w[len(w)-1])) == 1)
		}
	}
	for of, steps := range c.steps {
		to, known := queues[of.id]
		if known && of.queue != "" && (!slices.Contains(to, of.queue) && of.queue != deadQueue || !isLifetime(steps)) {
			violation(fmt.Sprintf("%s was published to %v, but its trace in %s is %v", of.id, to, of.queue, steps))
		}
	}
	return compared
}

// mayFollow lists the steps that can directly precede each step of a copy.
var mayFollow = map[fsm.MessageEvent][]fsm.MessageEvent{
	"delayed": {""}, "released": {"delayed"},
	"stored": {"", "released"}, "delivered": {"stored", "requeued"}, "acknowledged": {"delivered"}, "rejected": {"delivered"},
	"requeued": {"delivered"}, "expired": {"stored", "requeued"}, "dropped": {"stored", "requeued", "delivered"},
	"deleted": {"delayed", "stored", "requeued", "delivered"}, "dead-lettered": {"rejected", "expired", "dropped"},
}

func isLifetime(steps []fsm.MessageEvent) bool {
	var last fsm.MessageEvent
	for _, s := range steps {
		if s == fsm.MessageRefused || s == fsm.MessageDuplicate { // of another attempt
			continue
		}
		if !slices.Contains(mayFollow[s], last) {
			return false
		}
		last = s
	}
	return true
}

func TestTraceComparisonFindsWrongSteps(t *testing.T) {
	const history = "1.0 p.1 is published to [q]\n1.1 p.1 is confirmed\n1.2 p.1 is delivered from q to s\n" +
		"1.3 p.1 of q is known to be acknowledged\n"
	began := time.Now()
	for steps, valid := range map[string]bool{"stored delivered acknowledged": true, "": false, "stored delivered": false,
		"delivered stored acknowledged": false, "stored delivered rejected": false, "stored delivered acknowledged expired": false,
		"delayed released stored delivered acknowledged": true, "delayed stored delivered acknowledged": false} {
		c, of := coverage{span{began, began.Add(time.Minute)}, map[tracedCopy][]fsm.MessageEvent{}}, tracedCopy{"p.1", "q"}
		for s := range strings.FieldsSeq(steps) {
			c.steps[of] = append(c.steps[of], fsm.MessageEvent(s))
		}
		accepted := true
		if n := c.compare(began, history, func(string) { accepted = false }); n != 3 || accepted != valid {
			t.Errorf("%q: compared %d events, accepted: %t", steps, n, accepted)
		}
	}
}
