package gossip

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

// keysNamed returns one key for each letter.
func keysNamed(letters string) (keys [][]byte) {
	for _, letter := range []byte(letters) {
		keys = append(keys, bytes.Repeat([]byte{letter}, 32))
	}
	return keys
}

type testNode struct {
	*Gossip
	keys atomic.Pointer[string] // letters for keysNamed
	logs logBuffer
}

// startNode starts a node. mode is "off", "accept", "prefer" or "require".
func startNode(t *testing.T, id, mode, keys string, join ...string) *testNode {
	t.Helper()
	n := &testNode{}
	n.keys.Store(&keys)
	opt := Options{Addr: "127.0.0.1:0", Join: join, Logger: slog.New(slog.NewTextHandler(&n.logs, nil))}
	if mode != "off" {
		opt.Encryption = &Encryption{Keys: func() [][]byte { return keysNamed(*n.keys.Load()) },
			Send: mode != "accept", Require: mode == "require"}
	}
	var err error
	if n.Gossip, err = Start(peer.Member{NodeID: id, Server: id + "@1"}, opt); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	return n
}

func eventually(t *testing.T, what string, cond func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !cond(); <-time.After(2 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func awaitEachOther(t *testing.T, a, b *testNode) {
	t.Helper()
	eventually(t, "the nodes to meet", func() bool { return len(a.Members()) == 2 && len(b.Members()) == 2 })
}

func TestAdjacentModesGossip(t *testing.T) {
	modes := []string{"off", "accept", "prefer", "require"}
	for i := range modes {
		for j := max(0, i-1); j < min(len(modes), i+2); j++ {
			t.Run(modes[j]+" joins "+modes[i], func(t *testing.T) {
				first := startNode(t, "n1", modes[i], "a")
				awaitEachOther(t, first, startNode(t, "n2", modes[j], "a", first.Address()))
			})
		}
	}
}

func TestMismatchIsExplainedOnBothSides(t *testing.T) {
	for _, test := range []struct{ member, joiner, key, memberSays, joinerSays string }{
		{"require", "require", "b", wrongKey, wrongKey},
		{"prefer", "prefer", "b", wrongKey, wrongKey},
		{"require", "off", "", otherIsPlain, "this node has no key"},
		{"require", "accept", "a", otherIsPlain, "start this node with --cluster-tls prefer"},
		{"off", "prefer", "a", "this node has no key", "the other node has no key"},
		{"off", "require", "a", "this node has no key", otherIsPlain},
	} {
		t.Run(fmt.Sprintf("%s with key %q joins %s", test.joiner, test.key, test.member), func(t *testing.T) {
			member := startNode(t, "n1", test.member, "a")
			joiner := startNode(t, "n2", test.joiner, test.key, member.Address())
			eventually(t, "the member's warning", func() bool { return member.logs.has(test.memberSays) })
			eventually(t, "the joiner's warning", func() bool { return joiner.logs.has(test.joinerSays) })
			if len(member.Members()) != 1 || len(joiner.Members()) != 1 {
				t.Errorf("the nodes have met: %v, %v", member.Members(), joiner.Members())
			}
		})
	}
}

func TestKeysAreReloaded(t *testing.T) {
	t.Parallel()
	first := startNode(t, "n1", "require", "a")
	second := startNode(t, "n2", "require", "b", first.Address())
	eventually(t, "a warning", func() bool { return first.logs.has(wrongKey) })
	first.keys.Store(new("b"))
	awaitEachOther(t, first, second)
}

func TestSetKeys(t *testing.T) {
	ring := new(memberlist.Keyring)
	for _, letters := range []string{"a", "ab", "ba", "b", "bcd", "bd", "ef", "e"} {
		before := ring.GetKeys()
		unchanged := slices.Clone(before)
		if err := setKeys(ring, keysNamed(letters)); err != nil {
			t.Fatal(err)
		}
		if !slices.EqualFunc(ring.GetKeys(), keysNamed(letters), bytes.Equal) {
			t.Errorf("got keys %q, want %s", ring.GetKeys(), letters)
		}
		if !slices.EqualFunc(before, unchanged, bytes.Equal) {
			t.Errorf("setting %s modified a slice that may be in use", letters)
		}
	}
	for _, invalid := range [][][]byte{nil, {keysNamed("x")[0], []byte("short")}} {
		if err := setKeys(ring, invalid); err == nil || !slices.EqualFunc(ring.GetKeys(), keysNamed("e"), bytes.Equal) {
			t.Errorf("got error %v and keys %q, want an error and no change", err, ring.GetKeys())
		}
	}
}

func TestLibraryLinesAreDebugOnly(t *testing.T) {
	var out strings.Builder
	l := &libraryLog{log: slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug}))}
	fmt.Fprintln(l, "[ERR] memberlist: something from=127.0.0.1:1")
	if got := out.String(); !strings.Contains(got, "level=DEBUG") || strings.Count(got, "\n") != 1 {
		t.Errorf("logged %q, want one debug line", got)
	}
}

func TestInboundStreamsAreBounded(t *testing.T) {
	l, err := listen(&memberlist.Config{BindAddr: "127.0.0.1", Logger: slog.NewLogLogger(slog.DiscardHandler, 0)}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Shutdown()
	var dialed, accepted []net.Conn
	for range maxStreams + 1 {
		c, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", l.GetAutoBindPort()))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		inbound := <-l.StreamCh()
		defer inbound.Close()
		dialed, accepted = append(dialed, c), append(accepted, inbound)
	}
	if _, err := dialed[0].Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the oldest stream was not closed: %v", err)
	}
	read := make(chan int64)
	go func() { n, _ := io.Copy(io.Discard, accepted[1]); read <- n }()
	_, _ = dialed[1].Write(make([]byte, maxStreamBytes+1))
	if n := <-read; n != maxStreamBytes {
		t.Errorf("read %d bytes, want maxStreamBytes", n)
	}
}
