package client_test

import (
	"encoding/json"
	"errors"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

type (
	table   = map[string]any
	colour  string
	level   int16
	timeout time.Duration
)

// first removes and returns the first message of a queue.
func (o *fixture) first(queue string) *client.Delivery {
	o.Helper()
	d, err := o.ch.Get(o.ctx, queue, true)
	o.check(err)
	if d == nil {
		o.Fatalf("queue %s is empty", queue)
	}
	return d
}

func (o *fixture) expectError(what string, got, want error) {
	o.Helper()
	if !errors.Is(got, want) {
		o.Errorf("%s: got the error %v, want %v", what, got, want)
	}
}

func TestCommonGoTypesAsHeaders(t *testing.T) {
	headers := func() table {
		return table{"duration": 1500 * time.Microsecond, "longest": time.Duration(math.MaxInt64),
			"strings": []string{"a", "b"}, "array": [2]int{1, 2}, "none": []string(nil),
			"map": map[colour]string{"k": "v"}, "named": colour("red"), "level": level(3),
			"raw": json.RawMessage("{}"), "id": [2]byte{1, 2}, "pointer": new(time.Second), "nil": (*int)(nil),
			"nested": table{"list": []any{[]time.Duration{1}}}, "time": []time.Time{time.Unix(5, 0)}}
	}
	want := table{"duration": int64(2), "longest": int64(math.MaxInt64/1_000_000 + 1),
		"strings": []any{"a", "b"}, "array": []any{int64(1), int64(2)}, "none": []any{},
		"map": native.Table{"k": "v"}, "named": "red", "level": int16(3),
		"raw": []byte("{}"), "id": []byte{1, 2}, "pointer": int64(1000), "nil": nil,
		"nested": native.Table{"list": []any{[]any{int64(1)}}}, "time": []any{time.Unix(5, 0).UTC()}}
	simulate(t, func(s *simulated) {
		m := client.Message{Headers: headers()}
		_, err := s.ch.Publish(s.ctx, "", "q", m)
		s.check(err)
		tx := s.ch.Tx()
		tx.Publish("", "q", m)
		_, err = tx.Commit(s.ctx)
		s.check(err)
		for range 2 {
			if got := s.first("q").Headers; !reflect.DeepEqual(got, want) {
				s.Errorf("got the headers\n%#v, want\n%#v", got, want)
			}
		}
		if !reflect.DeepEqual(m.Headers, headers()) {
			s.Errorf("the caller's headers changed to %v", m.Headers)
		}
	})
}

func TestHeadersThatCannotBeEncoded(t *testing.T) {
	cycle, pointer, wide := map[colour]any{}, new(any), any([]string{"a"})
	cycle["a"], cycle["b"], *pointer = cycle, cycle, pointer
	for range 60 {
		wide = [2]any{wide, wide}
	}
	simulate(t, func(s *simulated) {
		for name, value := range (table{"struct": struct{}{}, "integer keys": map[int]string{1: "a"}, "cycle": cycle,
			"pointer cycle": pointer, "too many elements": wide, "overflow": []uint64{math.MaxUint64}}) {
			_, err := s.ch.Publish(s.ctx, "", "q", client.Message{Headers: table{"h": value}})
			s.expectError(name, err, native.ErrTable)
			s.expectError(name, err, native.ErrProperties)
		}
	})
}

func TestDelayHeader(t *testing.T) {
	simulate(t, func(s *simulated) {
		for _, delay := range []any{3 * time.Second, "3s", " 0.05m ", colour("3s"), []byte("3s"), "3000", 3000,
			3000.0, level(3000), new("3s")} {
			s.sendWith("", "q", "m", table{"x-delay": delay})
			s.advance()
			s.advance()
			s.expectReady("q")
			s.advance()
			s.advance()
			s.first("q")
		}
	})
}

func TestDelaysThatTheBrokerWouldIgnoreAreRefused(t *testing.T) {
	simulate(t, func(s *simulated) {
		for _, delay := range []any{"30 seconds", "1d", "PT30S", "00:30", "30000 ", "100000h", 100_000 * time.Hour,
			timeout(time.Second), time.Now(), []string{"30s"}, "soon", []byte("soon"), "-", "1.2.3", "2027-01-02"} {
			_, err := s.ch.Publish(s.ctx, "", "q", client.Message{Headers: table{"x-delay": delay}})
			if !errors.Is(err, client.ErrPreconditionFailed) || !strings.Contains(err.Error(), "x-delay") {
				s.Errorf("x-delay %#v: got %v, want a refusal that names the header", delay, err)
			}
		}
		s.expectReady("q")
		for _, delay := range []any{time.Duration(0), -time.Second, "-5s", int32(-30_000), "-30000", ""} {
			s.sendWith("", "q", "m", table{"x-delay": delay})
			s.first("q")
		}
	})
}

func TestExpirationWithAUnit(t *testing.T) {
	simulate(t, func(s *simulated) {
		for given, want := range map[string]string{"5s": "5000", "5000": "5000", "1m30s": "90000", "1.0001s": "1001"} {
			_, err := s.ch.Publish(s.ctx, "", "q", client.Message{Expiration: given})
			s.check(err)
			if got := s.first("q").Expiration; got != want {
				s.Errorf("expiration %q: got %q, want %q", given, got, want)
			}
		}
		for _, given := range []string{"soon", "-1ns", "1d", "100000h"} {
			_, err := s.ch.Publish(s.ctx, "", "q", client.Message{Expiration: given})
			s.expectError(given, err, client.ErrPreconditionFailed)
		}
	})
}

func TestDurationsAsArguments(t *testing.T) {
	simulate(t, func(s *simulated) {
		// A redeclaration succeeds only if its arguments are equivalent.
		s.declare("ttl", table{"x-message-ttl": time.Nanosecond, "x-expires": time.Hour, "x-overflow": colour("drop-head")})
		s.declare("ttl", table{"x-message-ttl": 1, "x-expires": 3_600_000, "x-overflow": "drop-head"})
		for want, age := range map[string]time.Duration{"7D": 7 * 24 * time.Hour, "90m": 90 * time.Minute, "2s": 1001 * time.Millisecond} {
			s.declare(want, table{"x-queue-type": "stream", "x-max-age": age})
			s.declare(want, table{"x-queue-type": "stream", "x-max-age": want})
		}
		for name, value := range (table{"x-max-length": time.Second, "x-unknown": time.Second, "x-max-age": time.Duration(0),
			"x-consumer-timeout": -time.Second, "x-message-ttl": timeout(time.Second)}) {
			_, err := s.ch.DeclareQueue(s.ctx, client.Queue{Name: "refused", Arguments: table{name: value}})
			s.expectError(name, err, client.ErrPreconditionFailed)
		}

		s.check(s.ch.DeclareExchange(s.ctx, client.Exchange{Name: "x", Kind: "headers",
			Arguments: table{"x-deduplication-header": "id", "x-deduplication-window": time.Minute}}))
		match := table{"colour": colour("red"), "wait": time.Second}
		for _, step := range []struct {
			change func() error
			routed uint32
		}{
			{func() error { return s.ch.Bind(s.ctx, "x", "q", "", match) }, 1},
			{func() error { return s.ch.Unbind(s.ctx, "x", "q", "", match) }, 0},
		} {
			s.check(step.change())
			sent, err := s.ch.Publish(s.ctx, "x", "", client.Message{Headers: table{"colour": "red", "wait": 1000}})
			s.check(err)
			if sent.Routed != step.routed {
				s.Errorf("routed to %d queues, want %d", sent.Routed, step.routed)
			}
		}

		s.check(s.conn.PutPolicy(s.ctx, client.Policy{Name: "p", Pattern: "^q$",
			Definition: table{"message-ttl": time.Second, "max-age": time.Hour}}))
		_, err := s.ch.Publish(s.ctx, "", "q", client.Message{Body: []byte("expires")})
		s.check(err)
		s.advance()
		s.advance()
		s.expectReady("q", "") // the message from before the policy
	})
}

func TestDurationsAsConsumerArguments(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.declare("log", table{"x-queue-type": "stream"})
		s.sendWith("", "log", "old", table{client.FilterValueHeader: "a"})
		for range 10 {
			s.advance()
		}
		s.sendWith("", "log", "new", table{client.FilterValueHeader: "a"})
		reader, err := s.ch.Consume(s.ctx, "log", client.ConsumeOptions{
			Arguments: table{"x-stream-offset": 5 * time.Second, "x-stream-filter": []string{"a"}}})
		s.check(err)
		if d := <-reader.Deliveries(); string(d.Body) != "new" {
			s.Errorf("the stream starts at %q, want new", d.Body)
		}

		s.send("q", "m")
		slow, err := s.ch.Consume(s.ctx, "q", client.ConsumeOptions{Arguments: table{"x-consumer-timeout": time.Second}})
		s.check(err)
		for _, err = range slow.All(s.ctx) {
		}
		s.expectError("consumer timeout", err, client.ErrCancelled)
	})
}
