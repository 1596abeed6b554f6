package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/warrenmq/warren/fsm/internal/rules/route"
	"github.com/warrenmq/warren/fsm/store"
)

// richState returns a machine with most kinds of state.
func richState(t failer) *Machine {
	m := New(Options{})
	publish := func(exchange string, headers []byte) Command {
		return Publish{Vhost: 1, Exchange: exchange, RoutingKey: "k", Properties: properties(headers, 2), Body: []byte("body")}
	}
	const first = 10 // the number of the first queue
	commands := append(raiseTo(MaxFeatureLevel()),
		PutQueue{Vhost: 1, Name: "retry", Durable: true, Arguments: drawnRetry},
		PutQueue{Vhost: 1, Name: "once", Arguments: drawnOnce},
		PutExchange{Vhost: 1, Name: "later", Type: route.DelayedMessage, Arguments: encodeTable("x-delayed-type", route.Fanout)},
		PutExchange{Vhost: 1, Name: "hash", Type: route.ConsistentHash},
		PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "retry"},
		PutBinding{Vhost: 1, Source: "hash", Destination: "retry", Key: "1"},
		PutBinding{Vhost: 1, Source: "amq.match", Destination: "once", Arguments: encodeTable("x-match", "all")},
		publish("amq.fanout", nil), publish("amq.fanout", nil), publish("hash", nil), publish("amq.match", nil),
		publish("later", encodeTable("x-delay", int32(5000))),
		Publish{Vhost: 1, RoutingKey: "retry", Producer: []byte("p"), Sequence: 1},
		Annotate{Queue: first, Sequence: 2, Fields: encodeTable("x-a", "1")},
		Settle{Queue: first, Kind: Return, Runs: []Run{{From: 1, To: 1}}}, Settle{Queue: first, Kind: Reject, Runs: []Run{{From: 2, To: 2}}},
		PutPolicy{Vhost: 1, Name: "p", Pattern: "once", ApplyTo: "all", Definition: encodeTable("max-length", int32(9))},
		streamNamed("stream", "x-max-age", "1s", "x-max-length-bytes", int32(200)), PutCursor{Queue: first + 5, Name: "c"},
		Publish{Vhost: 1, RoutingKey: "stream"},
		PutUser{Name: "u"}, PutPermission{Vhost: 1, User: "u", Read: ".*"}, PutParameter{Name: "n", Value: "1"},
		PutVhost{Name: "v"}, OpenSession{Session: firstOwner, Holder: "n1"}, connectMQTT(firstOwner, 1, "c")[1],
		retainMQTT(firstOwner, 1, "t", "m"), subscribeMQTT(firstOwner, "t"), AdvanceMQTT{Owner: firstOwner, Sending: []uint64{1}})
	for n, r := range applyNextEntry(t, 1, 1000, commands, m) {
		if r.Code != OK {
			t.Fatalf("%T: %s", commands[n], r.Message)
		}
	}
	return m
}

func TestVerifyExportSummarizes(t *testing.T) {
	m := richState(t)
	got, err := VerifyExport(bytes.NewReader(exportOf(t, m)))
	want := ExportSummary{Index: 1, Term: 1, Clock: 1000, FeatureLevel: MaxFeatureLevel(), Hash: stateOf(m).hash(), Vhosts: 2, Exchanges: 17,
		Queues: 5, Bindings: 4, Policies: 1, Users: 1, Parameters: 1, Messages: 8, MessageBytes: 21,
		MQTTSessions: 1, RetainedMessages: 1}
	if err != nil || got != want {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestVerifyExportFindsEveryTruncationAndChangedByte(t *testing.T) {
	export := exportOf(t, richState(t))
	refuse := func(what string, at int, b []byte) {
		if _, err := VerifyExport(bytes.NewReader(b)); !errors.Is(err, ErrInvalidExport) {
			t.Fatalf("%s at %d of %d: %v", what, at, len(export), err)
		}
	}
	refuse("an extra byte", len(export), append(bytes.Clone(export), 0))
	for at := 0; at < len(export); at += scaled(7, 1) {
		changed := bytes.Clone(export)
		changed[at] ^= 0x40
		refuse("a changed byte", at, changed)
		refuse("truncation", at, export[:at])
	}
	failure := errors.New("the upload failed")
	for _, at := range []int{0, 30, len(export) - 1, len(export)} {
		if _, err := VerifyExport(io.MultiReader(bytes.NewReader(export[:at]), iotest.ErrReader(failure))); err != failure {
			t.Errorf("a read error at %d gives %v", at, err)
		}
	}
}

// withState returns the export with another encoded state and a correct checksum.
func withState(t failer, export, state []byte) []byte {
	r := bytes.NewReader(export)
	m, err := store.ReadManifest(r)
	if err != nil {
		t.Fatalf("%v", err)
	}
	m.State = state
	var b bytes.Buffer
	_ = m.Write(&b)
	return append(b.Bytes(), export[len(export)-r.Len():]...)
}

// forgeExport is withState, and also corrects the state hash if nothing else is wrong.
func forgeExport(t failer, export, state []byte) ([]byte, error) {
	forged := withState(t, export, state)
	_, err := VerifyExport(bytes.NewReader(forged))
	if found := regexp.MustCompile(`have the state hash (\w+)`).FindStringSubmatch(fmt.Sprint(err)); found != nil {
		i, _ := decodeImage(state)
		i.Hash, _ = strconv.ParseUint(found[1], 16, 64)
		forged = withState(t, export, i.encode())
		_, err = VerifyExport(bytes.NewReader(forged))
	}
	return forged, err
}

func TestInconsistentExportsAreRefused(t *testing.T) {
	m := richState(t)
	export := exportOf(t, m)
	for n, c := range []struct {
		text   string
		change func(*image)
	}{
		{"newer release", func(i *image) { i.Version++ }},
		{"newer release", func(i *image) { i.v3.FeatureLevel++ }},
		{"invalid annotations", func(i *image) { i.annotated.Annotations[0].Queue = 99 }},
		{"invalid annotations", func(i *image) { i.annotated.Annotations[0].Fields = encodeTable("x-death", "1") }},
		{"no annotated message 9", func(i *image) { i.annotated.Annotations[0].Sequence = 9 }},
		{"no annotated message 0", func(i *image) { i.annotated.Annotations[0].Sequence = 0 }},
		{"no annotated message 2", func(i *image) { i.annotated.Annotations[0].Queue++ }},
		{"versions do not match", func(i *image) { i.HashVersion-- }},
		{"out of range", func(i *image) { i.Clock = -1 }},
		{"invalid number", func(i *image) { i.LastNumber = 3 }},
		{"invalid number", func(i *image) { i.Exchanges[2].Number = i.Exchanges[1].Number }},
		{"appears twice", func(i *image) { i.Queues[1].Name = i.Queues[0].Name }},
		{"has no vhost", func(i *image) { i.Exchanges[0].Vhost = 99 }},
		{"unknown type", func(i *image) { i.Exchanges[0].Kind = "odd" }},
		{"invalid arguments", func(i *image) { i.Queues[0].Arguments = []byte{9} }},
		{"inconsistent", func(i *image) { i.Queues[0].Lingers = true }},
		{"inconsistent", func(i *image) { i.Queues[0].Exclusive = true }},
		{"inconsistent", func(i *image) { i.Clock = 1 }},
		{"without a queue", func(i *image) { i.Queues = i.Queues[1:] }},
		{"without an exchange", func(i *image) { i.Queues[2].Arguments = encodeTable("exchange", "gone") }},
		{"binding", func(i *image) { i.Bindings[1].Arguments = encodeTable("x-match", "odd") }},
		{"binding", func(i *image) { i.Bindings[3].Key = "0" }},
		{"MQTT session", func(i *image) { i.mqtt.Sessions[0].Queue = i.Queues[0].Number }},
		{"MQTT session", func(i *image) { i.mqtt.Sessions[0].Subscriptions[0].Filter = "" }},
		{"retained message", func(i *image) { i.mqtt.Retained[0].Topic = "#" }},
		{"binding", func(i *image) { i.Bindings = append(i.Bindings, i.Bindings[0]) }},
		{"producer", func(i *image) { i.Producers[0].Highest = 0 }},
		{"stream", func(i *image) { i.Queues[3].AutoDelete = true }},
		{"cursor", func(i *image) { i.streams.Cursors[0].Next = 3 }},
		{"cursor", func(i *image) { i.streams.Cursors[0].Name = "" }},
		{"cursor", func(i *image) { i.streams.Cursors[0].Queue = i.Queues[0].Number }},
		{"cursor", func(i *image) { i.streams.Cursors = append(i.streams.Cursors, i.streams.Cursors[0]) }},
		{"invalid permission", func(i *image) { i.accounts.Permissions[0].Read = "(" }},
	} {
		i, err := decodeImage(stateOf(m).view().encode())
		must(t, err)
		c.change(i)
		if _, err := forgeExport(t, export, i.encode()); !strings.Contains(fmt.Sprint(err), c.text) {
			t.Errorf("case %d: got %v, want %q", n, err, c.text)
		}
	}
}

// FuzzRestore forges exports around an arbitrary state. Apply must refuse what VerifyExport
// refuses. Any other state must work: it is used, saved, loaded and deleted.
func FuzzRestore(f *testing.F) {
	m := richState(f)
	export, state := exportOf(f, m), stateOf(m).view().encode()
	valid := restoreCommands(f, export)
	f.Add(state, uint16(0), state[0])
	f.Add(append(bytes.Clone(state[:bytes.Index(state, []byte{0xa0, 0xa0})+2]), 0xdd, 0xff, 0xff, 0xff, 0xff), uint16(0), state[0])
	for at := 0; at < len(state); at += scaled(13, 1) {
		f.Add(state, uint16(at), state[at]+1)
	}
	f.Fuzz(func(t *testing.T, state []byte, at uint16, value byte) {
		if state = bytes.Clone(state); int(at) < len(state) {
			state[at] = value
		}
		w := newTarget(t)
		forged, err := forgeExport(t, export, state)
		if err != nil {
			commands := append([]Command{}, valid...)
			commands[1] = RestoreImage{Bytes: withState(t, valid[1].(RestoreImage).Bytes, state)}
			w.wantRefusal(w.do(commands...)[len(commands)-1], "")
			return
		}
		commands := append(restoreCommands(t, forged), LeaderStarted{Cold: true})
		for _, r := range applyNextEntry(t, 1, 1000, commands, w.Machine) {
			w.is("result", r.Message, "")
		}
		useEverything(t, w)
	})
}

// useEverything publishes to every exchange and then deletes every vhost.
func useEverything(t *testing.T, w *harness) {
	apply := func(commands ...Command) {
		applyNextEntry(t, 1, w.Clock()+2000, commands, w.Machine)
		w.reload()
	}
	for _, v := range w.Vhosts() {
		var commands []Command
		for n, e := range w.Exchanges(v.Number) {
			commands = append(commands, Publish{Vhost: v.Number, Exchange: e.Name, RoutingKey: "retry",
				Properties: properties(encodeTable("x-delay", int32(n%2)), 2), Producer: []byte("p"), Sequence: uint64(n)})
		}
		for _, q := range w.Queues(v.Number) {
			commands = append(commands, Settle{Queue: q.Number, Kind: Return, Runs: []Run{{From: 1, To: 9}}},
				DeadLetter{Queue: q.Number, Sequence: 2}, Expire{Queue: q.Number, Runs: []Run{{From: 1, To: 9}}})
		}
		apply(commands...)
		describe(t, w.Machine)
		apply(DropTransient{Limit: 100}, DeleteVhost{Name: v.Name})
	}
}

func TestRestoreRefusesOverlongRoutingKeys(t *testing.T) {
	source := newTarget(t)
	from, to := source.queue("from"), source.queue("to")
	source.publish("from", "m")
	source.do(Move{Queue: from, Messages: []Moved{{Sequence: 1, To: to, Message: Publish{RoutingKey: strings.Repeat("k", MaxNameBytes+1)}}}})
	if _, err := VerifyExport(bytes.NewReader(exportOf(t, source.Machine))); !errors.Is(err, ErrInvalidExport) {
		t.Errorf("got %v, want an invalid export", err)
	}
}
