package events

import (
	"log/slog"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

type fixedFlow struct {
	blocked bool
	budget  uint64
}

func (f fixedFlow) Blocked() bool                    { return f.blocked }
func (f fixedFlow) SmallestBudget() (string, uint64) { return "", f.budget }
func (fixedFlow) State() (string, <-chan struct{})   { return "", nil }
func (fixedFlow) Alarms() []flow.Alarm               { return nil }

func TestFullBufferDropsAndCounts(t *testing.T) {
	for state, limit := range map[fixedFlow]int{{}: maxBufferBytes, {budget: 8 << 30}: maxBufferBytes,
		{budget: 256 << 20}: 16 << 20, {blocked: true, budget: 256 << 20}: maxAlarmBytes} {
		var log strings.Builder
		var dropped atomic.Uint64
		p := New(Env{Logger: slog.New(slog.NewTextHandler(&log, nil)), Flow: state, Dropped: &dropped})
		const size = 8 << 10
		change := fsm.Change{Kind: fsm.EventQueueCreated, Queue: &fsm.QueueInfo{Arguments: make([]byte, size-eventBytes)}}
		entry := fsm.Events{Wanted: 1 << change.Kind, Changes: []fsm.Change{change}}
		for range limit/size + 100 {
			p.Applied(entry, func(int) string { return "" })
		}
		entry.Omitted = 5
		taken := p.take()
		p.Applied(entry, func(int) string { return "" })
		if got := len(taken) + len(p.buffer); got != limit/size+1 || dropped.Load() != 105 {
			t.Errorf("%+v: kept %d events and dropped %d, want %d and 105", state, got, dropped.Load(), limit/size+1)
		}
		if n := strings.Count(log.String(), "dropped events"); n != 1 {
			t.Errorf("got %d log lines, want 1", n)
		}
	}
}

func table(t *testing.T, m amqp091.Map) amqp091.Table {
	t.Helper()
	b, err := amqp091.AppendMap(nil, m)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestTerms(t *testing.T) {
	got := terms(table(t, amqp091.Map{"a": "x\"\n", "b": true, "c": int64(-1), "d": nil, "e": 1.5,
		"f": amqp091.Map{"g": []any{int32(1), "s"}, "h": amqp091.Map{}}}))
	want := []any{`{<<"a">>,longstr,<<"x\"\n">>}`, `{<<"b">>,bool,true}`, `{<<"c">>,long,-1}`,
		`{<<"d">>,void,undefined}`, `{<<"e">>,double,1.5}`,
		`{<<"f">>,table,[{<<"g">>,array,[{signedint,1},{longstr,<<"s">>}]},{<<"h">>,table,[]}]}`}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLargeTablesAreShortened(t *testing.T) {
	m := amqp091.Map{}
	for i := range 50 {
		m[strings.Repeat("k", i+1)] = strings.Repeat("\x00", 2000)
	}
	got, size := terms(table(t, m)), 0
	for _, term := range got {
		size += len(term.(string))
	}
	if size > maxTermsBytes+2*maxTermBytes || got[len(got)-1] != ellipsis {
		t.Errorf("got %d terms with %d bytes", len(got), size)
	}
}

func TestSplitAddress(t *testing.T) {
	for address, want := range map[string]string{"10.0.0.1:5": "{10,0,0,1}", "[::ffff:10.0.0.1]:5": "{10,0,0,1}",
		"[fe80::1]:5": "{65152,0,0,0,0,0,0,1}"} {
		if host, port := splitAddress(address); host != want || port != 5 {
			t.Errorf("%s: got %s and %d, want %s and 5", address, host, port, want)
		}
	}
}

func BenchmarkUnwantedEntry(b *testing.B) {
	p := New(Env{})
	for b.Loop() {
		p.Applied(fsm.Events{}, nil)
	}
}
