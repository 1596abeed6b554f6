package entrypool

import (
	"bytes"
	"testing"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

// receive passes entries of the given sizes through Raft's encoding.
func receive(t *testing.T, p *Pool, sizes ...int) []*raft.Log {
	var sent, got raft.AppendEntriesRequest
	for i, size := range sizes {
		sent.Entries = append(sent.Entries, &raft.Log{Index: uint64(i + 1), Data: bytes.Repeat([]byte{byte(i)}, size)})
	}
	var wire bytes.Buffer
	codec.NewEncoder(&wire, new(codec.MsgpackHandle)).MustEncode(&sent)
	err := p.Receive(&got, func() error { return codec.NewDecoder(&wire, new(codec.MsgpackHandle)).Decode(&got) })
	if err != nil || len(got.Entries) != len(sizes) {
		t.Fatalf("received %d of %d entries: %v", len(got.Entries), len(sizes), err)
	}
	for i, l := range got.Entries {
		if !bytes.Equal(l.Data, sent.Entries[i].Data) {
			t.Fatalf("entry %d has changed", i)
		}
	}
	return got.Entries
}

func TestBufferIsReusedOnlyIfNothingRefersToIt(t *testing.T) {
	for name, c := range map[string]struct{ own, sent, sentLate, retained, reused bool }{
		"only applied":              {reused: true},
		"a leader's own":            {own: true},
		"also sent":                 {sent: true},
		"sent during the release":   {sentLate: true},
		"kept by the state machine": {retained: true},
	} {
		var p Pool
		logs := receive(t, &p, 4*minBytes)
		if !c.own {
			p.Storing(logs)
		}
		p.Reading(1)
		if c.sent {
			p.Reading(1)
		}
		p.Applied(logs[0], c.retained, func(index uint64) {
			if c.sentLate {
				p.Reading(index)
			}
		})
		poisoned := logs[0].Data[0] == poison
		receive(t, &p) // neither a heartbeat nor a small entry keeps the buffer
		small := receive(t, &p, 10, 0, 10)
		next := receive(t, &p, 2*minBytes, 8*minBytes)
		if reused := &next[0].Data[0] == &logs[0].Data[0]; reused != c.reused || poisoned != c.reused || cap(small[0].Data) > 100 {
			t.Errorf("%s: reused %t, poisoned %t", name, reused, poisoned)
		}
	}
}
