package cluster

import (
	"bytes"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

func TestCallerReadsOnlyThePreface(t *testing.T) {
	var b bytes.Buffer
	if err := writePreface(&b, byte(streamRaft), &hello{From: peer.ToWire(longMember()), To: "n1@0"}); err != nil {
		t.Fatal(err)
	}
	preface := b.String()
	b.WriteString("and more")
	id, read, err := Caller(&b)
	if err != nil || id != longMember().NodeID || string(read) != preface || b.String() != "and more" {
		t.Errorf("got node %q, error %v; consumed %q, left %q", id, err, read, b.String())
	}
}

func FuzzPreface(f *testing.F) {
	var b bytes.Buffer
	if err := writePreface(&b, byte(streamRaft), &hello{From: peer.ToWire(longMember()), To: "n1@0"}); err != nil {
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
		var r reply
		_ = readMessage(bytes.NewReader(data), &r, &r.extension)
	})
}

// A snapshot install runs on the receiver's main Raft goroutine, which can neither vote nor shut
// down meanwhile.
func TestRule20StalledTransferFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer far.Close()
		c := &progressConn{Conn: near, incoming: true}
		defer c.Close()
		go func() {
			<-time.After(time.Hour) // a connection may be idle between requests
			_, _ = far.Write([]byte("begin"))
		}()
		b := make([]byte, 8)
		if n, err := c.Read(b); err != nil || n != 5 {
			t.Fatal(n, err)
		}
		began := time.Now()
		if _, err := c.Read(b); err == nil {
			t.Error("a stalled read succeeded")
		}
		if took := time.Since(began); took != stallTimeout {
			t.Errorf("a stalled read failed after %v, want stallTimeout", took)
		}
		out := &progressConn{Conn: near}
		_ = out.SetDeadline(time.Now().Add(time.Hour))
		began = time.Now()
		if _, err := out.Write(b); err == nil || time.Since(began) != stallTimeout {
			t.Errorf("stalled write: got %v after %v, want an error after stallTimeout", err, time.Since(began))
		}
	})
}

// Raft allows 5 s for an RPC regardless of its size.
func TestRule20SlowTransferContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer far.Close()
		go func() {
			b := make([]byte, writeChunk)
			for range 1000 {
				if _, err := io.ReadFull(far, b); err != nil {
					return
				}
				time.Sleep(10 * time.Millisecond)
			}
			time.Sleep(stallTimeout / 2)
			_, _ = far.Write([]byte("answer"))
		}()
		c := &progressConn{Conn: near}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(rpcTimeout))
		if n, err := c.Write(make([]byte, 1000*writeChunk)); err != nil {
			t.Fatalf("%v after %d bytes", err, n)
		}
		if n, err := c.Read(make([]byte, 8)); err != nil || n != 6 {
			t.Errorf("got a response of %d bytes, error %v; want 6 bytes", n, err)
		}
		if _, err := c.Read(make([]byte, 8)); err == nil {
			t.Error("a read past the deadline succeeded")
		}
	})
}

func longMember() peer.Member {
	return peer.Member{NodeID: strings.Repeat("n", 63), Server: strings.Repeat("n", 63) + "@0123456789abcdef", ClusterID: "0123456789abcdef",
		Raft: "broker-1.warren.example.internal:5680", Gossip: "broker-1.warren.example.internal:5690", Version: "v1.2.3-rc.4+0123456789",
		Clients:  peer.Addresses{"broker-1.warren.example.internal:5670", "broker-1.warren.example.internal:5672", "broker-1.warren.example.internal:15672"},
		Commands: 7, Boots: 12, Empty: true}
}
