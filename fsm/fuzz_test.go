package fsm

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// decodeEntry decodes an entry as Apply does, without applying it.
func decodeEntry(entry []byte) (h Header, commands []Command, ok bool) {
	d := command.NewDecoder(entry)
	h = d.Header()
	if d.Failed() || h.Version != command.EntryVersion {
		return h, nil, false
	}
	for range h.Count {
		c, err := d.Command(Opcode(d.Byte()))
		if err != nil {
			return h, nil, false
		}
		commands = append(commands, c)
	}
	return h, commands, d.Len() == 0
}

// FuzzEntry applies arbitrary bytes and checks that only the output of a Batch decodes.
func FuzzEntry(f *testing.F) {
	var all Batch
	all.Begin(1, 1, 5, 0)
	for _, c := range samples(f) {
		var b Batch
		b.Begin(1, 1, 5, 0)
		b.Append(PutQueue{Vhost: 1, Name: "q"})
		if level := command.RequiredLevel(c); level > 0 {
			for _, setup := range append(raiseTo(level), PutUser{Name: "u"}, PutPermission{Vhost: 1, User: "u"}) {
				b.Append(setup)
			}
		}
		b.Append(c)
		f.Add(b.Finish())
		all.Append(c)
	}
	f.Add(all.Finish())
	f.Fuzz(func(t *testing.T, entry []byte) {
		h, commands, ok := decodeEntry(entry)
		if ok {
			var b Batch
			b.Begin(h.Term, h.Number, h.Clock, 0)
			for _, c := range commands {
				b.Append(c)
			}
			if again := b.Finish(); !bytes.Equal(again, entry) {
				t.Fatalf("%x decodes, but re-encodes as %x", entry, again)
			}
		}
		m := New(Options{})
		_, err := m.Apply(1, h.Term, entry)
		if (err == nil) != ok && h.Term == 1 {
			t.Fatalf("decoding succeeded: %v, but Apply returned %v", ok, err)
		}
		if err == nil {
			checkHash(t, m)
		}
	})
}

func FuzzTable(f *testing.F) {
	f.Add(encodeTable("x-match", "any", "h", nil, "i", int32(5), "l", int64(5), "b", int8(-1), "t", true), []byte{0, 0})
	f.Add(encodeTable("x-message-ttl", int64(-1), "x-queue-type", "quorum"), properties(encodeTable("h", int32(5)), 2))
	f.Fuzz(func(t *testing.T, b, message []byte) {
		fields, ok := table.Parse(b, nil)
		size := 0
		for i := range fields {
			x := &fields[i]
			if strings.IndexByte("SAFx", x.Tag) >= 0 { // these types have a length prefix
				size += 4
			}
			size += 2 + len(x.Name) + len(x.Value)
			if _, nan := x.Float(); !x.Equal(x) && !nan {
				t.Fatalf("%v does not equal itself", x)
			}
			_, _ = x.Describe(), x.Text()
		}
		if ok && size != len(b) {
			t.Fatalf("a table of %d bytes parsed into fields of %d bytes", len(b), size)
		}
		if sorted, _ := table.Parse(table.Sorted(b), nil); ok && (len(sorted) != len(fields) || !slices.IsSortedFunc(sorted, func(a, b table.Field) int { return strings.Compare(a.Name, b.Name) })) {
			t.Fatalf("Sorted(%q) = %q, want the same fields in order", b, table.Sorted(b))
		}
		table.IsTransient(message)
		var index route.HeadersIndex[*binding]
		if problem := route.ArgumentsProblem(b); (index.Add(new(binding), b) == nil) != (problem != "") {
			t.Fatalf("the index disagrees with the problem %q", problem)
		}
		new(router).matchHeaders(&exchange{headers: &index}, message)
		m := New(Options{})
		applyTo(t, 1, []Command{PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: b}, PutExchange{Vhost: 1, Name: "e", Type: "fanout", Arguments: b}}, m)
		checkHash(t, m)
	})
}
