package fsm

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/fsm/internal/base/table"
)

func (m *model) annotate(c *Annotate) Result {
	if m.featureLevel < LevelAMQP10 {
		return Result{Code: PreconditionFailed}
	}
	q := m.queueByNumber(c.Queue)
	if q == nil {
		return Result{}
	}
	at := slices.IndexFunc(q.live, func(x modelMessage) bool {
		return x.Sequence == c.Sequence && uint64(x.DeliveryCount) == c.DeliveryCount
	})
	if at < 0 {
		return Result{}
	}
	x, merged := &q.live[at], map[string]string{}
	maps.Copy(merged, x.annotations)
	fields, _ := table.Parse(c.Fields, nil)
	for _, f := range fields {
		if strings.HasPrefix(f.Name, "x-opt-") {
			merged[f.Name] = string(f.Value)
		}
	}
	var kept, added []byte
	for _, name := range slices.Sorted(maps.Keys(merged)) {
		added = table.AppendText(added, name, merged[name])
	}
	if len(added) > MaxAnnotationBytes {
		return Result{Code: ContentTooLarge}
	}
	for _, f := range table.Headers(x.Properties, nil) {
		if merged[f.Name] == "" {
			kept = f.Append(kept)
		}
	}
	if len(added) > 0 {
		x.annotations, x.Properties = merged, table.WithHeaders(x.Properties, append(kept, added...))
	}
	return Result{}
}

// checkAnnotations finds annotations that outlive their messages. check compares their contents.
func (m *model) checkAnnotations(t *rapid.T, machine *Machine) {
	want := 0
	for _, q := range slices.Concat(m.queues, m.draining) {
		for _, x := range slices.Concat(q.live, q.dying) {
			want += min(len(x.annotations), 1)
		}
	}
	if got := len(stateOf(machine).annotations.View().Images()); got != want {
		t.Fatalf("after entry %d, %d messages have annotations, want %d", m.index, got, want)
	}
}

func (d drawer) annotate() Command {
	c := &Annotate{Queue: d.queue(), Sequence: 1}
	if q := d.m.queueByNumber(c.Queue); q != nil && len(q.live)+len(q.dying) > 0 {
		x := drawOf(d, "message", slices.Concat(q.live, q.dying)...)
		c.Sequence, c.DeliveryCount = x.Sequence, uint64(x.DeliveryCount)-drawOf[uint64](d, "stale", 0, 0, 0, 1)
	}
	for range 2 {
		c.Fields = table.AppendText(c.Fields, drawOf(d, "name", "x-opt-b", "x-opt-a", "x-death", "x-delay", "h"),
			drawOf(d, "value", "1", "2", strings.Repeat("3", 3000)))
	}
	return c
}

func TestAnnotationsMatchModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		playAgainstModel(t, new(counters), func(d drawer) Command {
			if d.m.featureLevel < LevelAMQP10 {
				return d.raise()
			}
			switch drawOf(d, "group", "annotate", "publish", "settle", "any", "any", "any") {
			case "annotate":
				return d.annotate()
			case "publish":
				return d.publish()
			case "settle":
				return d.settle()
			}
			return d.command()
		})
	})
}
