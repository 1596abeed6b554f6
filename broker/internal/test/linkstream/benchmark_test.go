package linkstream_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"sync"
	"testing"

	"github.com/warrenmq/warren/broker/internal/internode/link/stream"
)

type handlerFunc func(lane uint64)

func (h handlerFunc) Receive(lane uint64, _ []byte) error { h(lane); return nil }
func (handlerFunc) Drained()                              {}

// overLoopback connects the two ends of a stream with TCP, until the benchmark ends.
func overLoopback(b *testing.B, leader, member *stream.Stream) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	a := &stream.Acceptor{Silence: silence, Accept: func(stream.ID) *stream.Stream { return member }}
	var wg sync.WaitGroup
	wg.Go(func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			wg.Go(func() { a.Serve(c) })
		}
	})
	wg.Go(func() {
		_ = leader.Dial(b.Context(), func(ctx context.Context) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", l.Addr().String())
		}, silence)
	})
	b.Cleanup(func() {
		_ = l.Close()
		a.Close()
		wg.Wait()
	})
}

// BenchmarkStream sends messages in batches, and waits for an answer to the last one of each.
func BenchmarkStream(b *testing.B) {
	const lastLane = 1
	for _, c := range []struct{ size, batch int }{{100, 1}, {100, 10_000}, {16 << 10, 200}, {1 << 20, 8}} {
		b.Run(fmt.Sprintf("size=%d/batch=%d", c.size, c.batch), func(b *testing.B) {
			answered := make(chan struct{}, 1)
			leader := stream.New(stream.ID{}, handlerFunc(func(uint64) { answered <- struct{}{} }))
			var member *stream.Stream
			member = stream.New(stream.ID{}, handlerFunc(func(lane uint64) {
				if lane == lastLane {
					member.Send(0, nil, nil)
				}
			}))
			overLoopback(b, leader, member)
			b.SetBytes(int64(c.size))
			b.ReportAllocs()
			for i := 1; b.Loop(); i++ {
				lane := uint64(0)
				if i%c.batch == 0 {
					lane = lastLane
				}
				leader.Send(lane, func(b []byte) []byte { return binary.AppendUvarint(b, uint64(i)) }, noise[:c.size])
				if lane == lastLane {
					<-answered
				}
			}
		})
	}
}
