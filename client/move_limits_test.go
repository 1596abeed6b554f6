package client_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

func simulateAtLevel(t *testing.T, level uint16, test func(s *simulated)) {
	simulateWith(t, func(c *server.Config) { c.Cluster.MaxFeatureLevel = &level }, time.Hour, test)
}

// The small messages would fit, and span several commands and requests.
func TestMoveStopsAtTheFirstMessageThatDoesNotFit(t *testing.T) {
	for _, level := range []uint16{20, 21} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			simulateAtLevel(t, level, func(s *simulated) {
				s.declare("to", map[string]any{"x-max-length-bytes": 10})
				s.send("to", "live")
				s.send("q", append([]string{"aa", "bb", "ccc"}, slices.Repeat([]string{"d"}, 2500)...)...)
				got, err := s.conn.Move(s.ctx, client.Move{Queue: "q", To: "to"}, nil)
				s.check(err)
				if got.Moved != 2 || !strings.HasPrefix(got.Reason, "QUEUE_FULL") {
					s.Errorf("got %+v, want 2 moved messages and a full queue", got)
				}
				s.expectReady("to", "live", "aa", "bb")
				_, err = s.conn.Move(s.ctx, client.Move{Queue: "q", To: "to", Limit: 1, Evict: true}, nil)
				s.check(err)
				s.expectReady("to", "aa", "bb", "ccc")
			})
		})
	}
}

// olderNode is a connection whose responses lack native.MoveOK.KnowsEvict.
type olderNode struct {
	net.Conn
	unread []byte
}

func (c *olderNode) Read(b []byte) (int, error) {
	if len(c.unread) == 0 {
		frame := make([]byte, native.HeaderBytes)
		if _, err := io.ReadFull(c.Conn, frame); err != nil {
			return 0, err
		}
		frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame[4:]))...)
		if _, err := io.ReadFull(c.Conn, frame[native.HeaderBytes:]); err != nil {
			return 0, err
		}
		if native.Type(binary.BigEndian.Uint32(frame)) == native.TypeMove.Response() {
			frame[len(frame)-2] = 0xc0 // nil; only a count of 0 follows
		}
		c.unread = frame
	}
	n := copy(b, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

func TestMoveThatAnOlderLeaderWouldNotStopIsRefused(t *testing.T) {
	simulateAtLevel(t, 20, func(s *simulated) {
		network := s.cluster.Net.Attach("operator")
		conn, err := client.Dial(s.ctx, s.cluster.Addresses(), client.WithDialer(func(ctx context.Context, to string) (net.Conn, error) {
			conn, err := network.Dial(ctx, to)
			return &olderNode{Conn: conn}, err
		}))
		s.check(err)
		defer conn.Close(s.ctx)
		s.declare("argument", map[string]any{"x-max-length": 1})
		s.declare("policy", nil)
		s.declare("unlimited", nil)
		s.check(conn.PutPolicy(s.ctx, client.Policy{Name: "p", Pattern: "^policy", Definition: map[string]any{"max-length-bytes": 1}}))
		for _, m := range []client.Move{{To: "argument"}, {To: "policy"}, {Target: native.MoveToFirstQueue}} {
			m.Queue = "q"
			if _, err := conn.Move(s.ctx, m, nil); !errors.Is(err, client.ErrPreconditionFailed) {
				s.Errorf("%+v: got %v, want a refusal", m, err)
			}
			m.Evict = true
			_, err = conn.Move(s.ctx, m, nil)
			s.check(err)
		}
		_, err = conn.Move(s.ctx, client.Move{Queue: "q", To: "unlimited"}, nil)
		s.check(err)
	})
}
