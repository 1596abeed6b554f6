package link

import (
	"bytes"
	"context"
	"errors"
	"net"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/link/stream"
	"github.com/warrenmq/warren/fsm"
)

// recorder implements Leader and Holder by passing the arguments of each call to a function. They
// are valid only during that call.
type recorder func(arguments ...any)

func (r recorder) Report(report *Report)             { r(report) }
func (r recorder) Publish(lane uint64, p *Publishes) { p.buffer = nil; r(lane, p) }
func (r recorder) Settle(lane uint64, s *Settlement) { r(lane, s) }
func (r recorder) Credit(lane uint64, bytes int)     { r(lane, bytes) }
func (r recorder) Request(lane uint64, q *Request)   { r(lane, q) }
func (r recorder) Notify(lane uint64, n *Notice)     { r(lane, n) }
func (r recorder) Result(lane, op uint64, o Outcome) { r(lane, op, o) }
func (r recorder) Applied(lane, op uint64)           { r(lane, op) }
func (r recorder) Deliver(lane uint64, d Delivery)   { r(lane, d) }
func (r recorder) Answer(lane uint64, a *Answer)     { r(lane, a) }
func (r recorder) Event(lane uint64, e *Event)       { r(lane, e) }

// connect runs both ends of a stream over a pipe until the test ends.
func connect(t testing.TB, leader, member *stream.Stream) {
	acceptor := stream.Acceptor{Silence: time.Hour, Accept: func(stream.ID) *stream.Stream { return member },
		Ended: func(*stream.Stream, error) {}}
	var wg sync.WaitGroup
	wg.Go(func() {
		_ = leader.Dial(t.Context(), func(context.Context) (net.Conn, error) {
			near, far := net.Pipe()
			wg.Go(func() { acceptor.Serve(far) })
			return near, nil
		}, time.Hour)
	})
	t.Cleanup(func() {
		acceptor.Close()
		wg.Wait()
	})
}

// linked returns both ends of a link whose messages all go to r.
func linked(t testing.TB, r recorder) (Leader, Holder) {
	leaderEnd, holder := NewLeaderStream(stream.ID{Term: 1}, r, func() {})
	holderEnd, leader := NewHolderStream(stream.ID{Term: 1}, r)
	connect(t, leaderEnd, holderEnd)
	return leader, holder
}

// filled returns a value in which every exported field is set, so that a field that is added later
// but not encoded fails the test.
func filled[T any]() *T {
	var next int64
	var fill func(v reflect.Value)
	fill = func(v reflect.Value) {
		next = next%200 + 1
		switch {
		case !v.CanSet():
		case v.Type() == reflect.TypeFor[time.Time]():
			v.Set(reflect.ValueOf(time.Unix(next, next)))
		case v.Type() == reflect.TypeFor[time.Duration]():
			v.SetInt(next * int64(time.Millisecond))
		case v.CanInt():
			v.SetInt(next)
		case v.CanUint():
			v.SetUint(uint64(next))
		case v.Kind() == reflect.Bool:
			v.SetBool(true)
		case v.Kind() == reflect.String:
			v.SetString(time.Duration(next).String())
		case v.Kind() == reflect.Pointer:
			v.Set(reflect.New(v.Type().Elem()))
			fill(v.Elem())
		case v.Kind() == reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 2, 2))
			fill(v.Index(0))
			fill(v.Index(1))
		case v.Kind() == reflect.Struct:
			for declared, field := range v.Fields() {
				if declared.Tag.Get("msgpack") != "-" {
					fill(field)
				}
			}
		}
	}
	value := new(T)
	fill(reflect.ValueOf(value).Elem())
	return value
}

// everyMessage returns functions that each send one message. Together they cover all types.
func everyMessage(body []byte) []func(Leader, Holder) {
	const lane = 300
	publishes, settlement, delivery := filled[Publishes](), filled[Settlement](), *filled[Delivery]()
	publishes.List[0].Body, publishes.List[1].Body, settlement.Kind = body, body, fsm.Return
	appends := &Publishes{First: 1, Channel: 2}
	for range 2 {
		c := filled[fsm.AppendToStream]()
		c.Entries = append(c.Entries, body...)
		appends.List = append(appends.List, Publication{RoutingKey: "s", Append: c})
	}
	delivery.Message = &fsm.Message{Sequence: 1 << 40, DeliveryCount: 2, Redelivered: true, Exchange: "e", RoutingKey: "k",
		Properties: []byte{3}, Body: body}
	return []func(Leader, Holder){
		func(l Leader, _ Holder) { l.Report(filled[Report]()) },
		func(l Leader, _ Holder) { l.Publish(lane, publishes) },
		func(l Leader, _ Holder) { l.Publish(lane, appends) },
		func(l Leader, _ Holder) { l.Settle(lane, settlement) },
		func(l Leader, _ Holder) { l.Credit(lane, -1<<20) },
		func(l Leader, _ Holder) { l.Request(lane, filled[Request]()) },
		func(l Leader, _ Holder) { l.Notify(lane, filled[Notice]()) },
		func(l Leader, _ Holder) {
			l.Notify(lane, &Notice{Op: 9, Kind: Count, Number: 9, Channel: 2, Counts: filled[Counts]()})
		},
		func(l Leader, _ Holder) {
			l.Notify(lane, &Notice{Op: 9, Kind: Count, Number: 9, Counts: &Counts{Unfinished: -1}})
		},
		func(l Leader, _ Holder) { l.Notify(0, &Notice{Kind: Count, Counts: filled[Counts](), Protocol: "p"}) },
		func(l Leader, _ Holder) { l.Notify(lane, &Notice{Kind: SetLimit, Channel: 2, Limit: filled[Limit]()}) },
		func(_ Leader, h Holder) { h.Result(lane, 1<<50, *filled[Outcome]()) },
		func(_ Leader, h Holder) { h.Applied(lane, 1<<50) },
		func(_ Leader, h Holder) { h.Deliver(lane, delivery) },
		func(_ Leader, h Holder) { h.Answer(lane, filled[Answer]()) },
		func(_ Leader, h Holder) { h.Event(lane, filled[Event]()) },
	}
}

func TestMessagesArriveAsInADirectCall(t *testing.T) {
	var want []any
	direct := recorder(func(arguments ...any) { want = arguments })
	equal := make(chan bool, 1)
	leader, holder := linked(t, func(got ...any) { equal <- reflect.DeepEqual(got, want) })
	for _, size := range []int{0, 100, stream.LargeMessage + 1} {
		for _, send := range everyMessage(bytes.Repeat([]byte{'x'}, size)) {
			send(direct, direct)
			send(leader, holder)
			select {
			case ok := <-equal:
				if !ok {
					t.Errorf("with a body of %d bytes, %T has changed", size, want[len(want)-1])
				}
			case <-time.After(time.Minute):
				t.Fatalf("%T did not arrive", want[len(want)-1])
			}
		}
	}
}

// rawMessages is a stream.Handler that passes on the encoded messages.
type rawMessages chan []byte

func (rawMessages) Drained() {}

func (c rawMessages) Receive(_ uint64, message []byte) error {
	c <- slices.Clone(message)
	return nil
}

// A decoder either passes a message on or refuses it, and never does both.
func FuzzDecoders(f *testing.F) {
	raw := make(rawMessages, 1)
	sender := stream.New(stream.ID{Term: 1}, raw)
	connect(f, sender, stream.New(stream.ID{Term: 1}, raw))
	for _, send := range everyMessage([]byte("body")) {
		send(remoteLeader{sender}, remoteHolder{sender})
		message := <-raw
		f.Add(message)
		f.Add(message[:len(message)-1])
	}
	f.Add(append([]byte{typeReport}, "\x81\xa8Sessions\xdd\xff\xff\xff\xff"...)) // claims four billion sessions
	f.Fuzz(func(t *testing.T, message []byte) {
		calls := 0
		count := recorder(func(...any) { calls++ })
		for _, decoder := range []stream.Handler{&leaderDecoder{leader: count}, &holderDecoder{holder: count}} {
			calls = 0
			err := decoder.Receive(1, message)
			if err == nil && calls != 1 || err != nil && (calls != 0 || !errors.Is(err, errMalformed)) {
				t.Errorf("%T made %d calls and returned %v", decoder, calls, err)
			}
		}
	})
}

// BenchmarkLink sends one message over a pipe, in windows of 100. The report lists 1,000 sessions.
func BenchmarkLink(b *testing.B) {
	const window = 100
	m := Publication{RoutingKey: "orders", Properties: []byte{16, 0, 2}, Body: make([]byte, 256)}
	publishes := &Publishes{First: 1, Channel: 1, List: []Publication{m}}
	delivery := Delivery{Channel: 1, Tag: 1, Message: &fsm.Message{RoutingKey: m.RoutingKey, Properties: m.Properties, Body: m.Body}}
	request := &Request{Op: 1, Kind: OpenChannel, Channel: 1}
	count := &Notice{Op: 1, Kind: Count, Number: 9, Counts: filled[Counts]()}
	session := *filled[SessionState]()
	session.Channels = session.Channels[:1]
	session.Channels[0].Consumers = session.Channels[0].Consumers[:1]
	report := &Report{Sessions: slices.Repeat([]SessionState{session}, 1000)}
	for _, c := range []struct {
		name string
		send func(Leader, Holder)
	}{
		{"publish", func(l Leader, _ Holder) { l.Publish(1, publishes) }},
		{"result", func(_ Leader, h Holder) { h.Result(1, 1, Outcome{Routed: 1}) }},
		{"deliver", func(_ Leader, h Holder) { h.Deliver(1, delivery) }},
		{"count", func(l Leader, _ Holder) { l.Notify(1, count) }},
		{"request", func(l Leader, _ Holder) { l.Request(1, request) }},
		{"report", func(l Leader, _ Holder) { l.Report(report) }},
	} {
		b.Run(c.name, func(b *testing.B) {
			var inFlight sync.WaitGroup
			leader, holder := linked(b, func(...any) { inFlight.Done() })
			for i := range b.N {
				inFlight.Add(1)
				c.send(leader, holder)
				if i%window == window-1 || i == b.N-1 {
					inFlight.Wait()
				}
			}
		})
	}
}
