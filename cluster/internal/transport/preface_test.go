package transport

import (
	"bytes"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

func TestCallerReadsOnlyThePreface(t *testing.T) {
	var b bytes.Buffer
	must(t, writePreface(&b, byte(KindRaft), &hello{From: peer.ToWire(longMember()), To: "n1@0"}))
	preface := b.String()
	b.WriteString("and more")
	id, read, err := ReadCaller(&b)
	if err != nil || id != longMember().NodeID || string(read) != preface || b.String() != "and more" {
		t.Errorf("got node %q, error %v; consumed %q, left %q", id, err, read, b.String())
	}
}

func FuzzPreface(f *testing.F) {
	var b bytes.Buffer
	if err := writePreface(&b, byte(KindRaft), &hello{From: peer.ToWire(longMember()), To: "n1@0"}); err != nil {
		f.Fatal(err)
	}
	f.Add(b.Bytes())
	f.Add([]byte("WRRN\x01\x01\x00\x03\x93\xc0\xc0"))
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		var h hello
		if kind, err := readPreface(bytes.NewReader(data), &h); err == nil {
			var again bytes.Buffer
			var h2 hello
			if err := writePreface(&again, kind, &h); err != nil {
				return // the canonical encoding can exceed the size limit
			}
			if k2, err := readPreface(&again, &h2); err != nil || k2 != kind || h2 != h {
				t.Errorf("%+v round-tripped as %+v, error %v", h, h2, err)
			}
		}
		var w welcome
		_, _ = readPreface(bytes.NewReader(data), &w)
		_, _ = peer.DecodeMember(data)
	})
}

func longMember() peer.Member {
	return peer.Member{NodeID: strings.Repeat("n", 63), Server: strings.Repeat("n", 63) + "@0123456789abcdef", ClusterID: "0123456789abcdef",
		Raft: "broker-1.warren.example.internal:5680", Gossip: "broker-1.warren.example.internal:5690", Version: "v1.2.3-rc.4+0123456789",
		Clients: peer.Addresses{
			Native: "broker-1.warren.example.internal:5670",
			AMQP:   "broker-1.warren.example.internal:5672",
			HTTP:   "broker-1.warren.example.internal:15672",
		},
		Commands: 7, Boots: 12, Empty: true}
}
