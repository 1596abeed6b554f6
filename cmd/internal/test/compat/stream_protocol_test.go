package compat

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm"
)

const opaqueStream = "opaque"

// writeStreamProtocol leaves messages, a publisher's ID, an offset and a subscription in a stream of the
// virtual host "/", and the end of a deleted stream.
func writeStreamProtocol(t *testing.T, w *writer, v variant) {
	s := w.endpoint.connect(t, "/")
	s.queue(opaqueStream, table{"x-queue-type": "stream"})
	s.queue("ended", table{"x-queue-type": "stream"})
	s.close()
	appendCommands(t, w, v, "ended", func(b *fsm.Batch, queue uint64) {
		b.Append(fsm.CountSubscription{Queue: queue})
	})
	s = w.endpoint.connect(t, "/")
	_, err := s.ch.DeleteQueue(s.ctx, "ended", false, false)
	check(t, err)
	s.close()
	appendCommands(t, w, v, opaqueStream, func(b *fsm.Batch, queue uint64) {
		entries := append(fsm.AppendStreamEntry(nil, 7, 2, []byte("red")), "\x00\x00\x00\x01a\x00\x00\x00\x01b"...)
		for range 2 {
			b.Append(&fsm.AppendToStream{Queue: queue, Publisher: "p", Messages: 2, Entries: entries})
		}
		b.Append(&fsm.AppendToStream{Queue: queue, Messages: 1, Entries: append(fsm.AppendStreamEntry(nil, 0, 1, []byte{}), "\x00\x00\x00\x01c"...)})
		b.Append(fsm.StoreOffset{Queue: queue, Name: "kept", Offset: 1 << 63})
		b.Append(fsm.StoreOffset{Queue: queue, Name: "deleted"})
		b.Append(fsm.DeleteStreamName{Queue: queue, Kind: fsm.OffsetName, Name: "deleted"})
		b.Append(fsm.CountSubscription{Queue: queue})
	})
}

func checkStreamProtocol(t *testing.T, n *node, level uint16) {
	if level < fsm.LevelStreamProtocol {
		return
	}
	m := n.Machine()
	vhost, _ := m.Vhost("/")
	q, _ := m.Queue(vhost.Number, opaqueStream)
	var scan fsm.StreamScan
	check(t, m.ScanStream(q.Number, 1, 10, 1000, &scan))
	var got string
	for _, message := range scan.Messages {
		if filter, _ := fsm.OpaqueFilter(message.Properties); filter != nil {
			got += fmt.Sprintf("%s:%s ", filter, message.Body)
		}
	}
	for _, name := range append(m.StreamNames(q.Number, fsm.PublisherName), m.StreamNames(q.Number, fsm.OffsetName)...) {
		got += fmt.Sprintf("%s=%x ", name.Name, name.Value)
	}
	want := "red:a red:b :c p=7 kept=8000000000000000 "
	if level < fsm.LevelStreamEntries {
		want = strings.Replace(want, ":c ", "", 1)
	}
	if got != want {
		t.Errorf("the stream has %q, want %q", got, want)
	}
}
