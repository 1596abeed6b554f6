package compat

import (
	"fmt"
	"testing"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm"
)

// This file writes and checks the state that feature level 7 adds.

// The stream "log" has received streamMessages, and its size limit has removed the first of them.
const streamMessages = 300

func (s *session) consumeStream(stream string, arguments table) *client.Consumer {
	s.t.Helper()
	consumer, err := s.ch.Consume(s.ctx, stream, client.ConsumeOptions{Arguments: arguments})
	check(s.t, err)
	return consumer
}

// nextOffset receives a delivery, whose ID must be its offset.
func (s *session) nextOffset(consumer *client.Consumer) (*client.Delivery, string) {
	s.t.Helper()
	d, ok := <-consumer.Deliveries()
	if !ok {
		s.t.Fatalf("the consumer ended: %v", consumer.Err())
	}
	if offset := fmt.Sprint(d.Headers["x-stream-offset"]); offset != d.MessageID {
		s.t.Errorf("message %s has the offset %s", d.MessageID, offset)
	}
	return d, d.MessageID
}

// writeStreams uses every command of the level.
func writeStreams(s *session) {
	cursors := "queues/" + s.vhost + "/log/cursors/"
	s.queue("log", table{"x-queue-type": "stream", "x-max-length-bytes": 25_000})
	s.request("PUT", cursors+"overtaken", `{"offset": "first"}`)
	tx := s.ch.Tx()
	for i := range streamMessages {
		tx.Publish("", "log", message(fmt.Sprint(i), table{"x-stream-filter-value": fmt.Sprint(i % 7)}))
	}
	_, err := tx.Commit(s.ctx)
	check(s.t, err)
	s.request("PUT", cursors+"deleted", `{"offset": "last"}`)
	s.request("DELETE", cursors+"deleted", "")

	consumer := s.consumeStream("log", table{"x-stream-cursor": "reader", "x-stream-offset": streamMessages - 3})
	d, _ := s.nextOffset(consumer)
	check(s.t, d.Ack(s.ctx))
	d, _ = s.nextOffset(consumer)
	tx = s.ch.Tx()
	tx.Ack(d)
	_, err = tx.Commit(s.ctx)
	check(s.t, err)
	check(s.t, consumer.Cancel(s.ctx))

	s.queue("aging", table{"x-queue-type": "stream", "x-max-age": "1h"}, "0", "1")
	writeStreamShovels(s)
}

// writeStreamShovels copies a stream from offset 2 on, to a stream and to a queue.
func writeStreamShovels(s *session) {
	s.queue("original", table{"x-queue-type": "stream"}, "0", "1", "2", "3")
	s.queue("copy", table{"x-queue-type": "stream"})
	s.queue("shovelled", nil)
	for destination, more := range map[string]string{"copy": `, "dest-stream-cursor": "copied"`, "shovelled": ""} {
		s.request("PUT", "parameters/shovel/"+s.vhost+"/"+destination, fmt.Sprintf(`{"value": {
			"src-uri": "amqp:///%[1]s", "src-queue": "original", "src-consumer-args": {"x-stream-offset": 2},
			"dest-uri": "amqp:///%[1]s", "dest-queue": "%[2]s", "dest-keep-route": true, "reconnect-delay": 0.1,
			"src-predeclared": true, "dest-predeclared": true%[3]s}}`, s.vhost, destination, more))
		s.awaitIDs(destination, "2 3")
	}
}

// inEachWithStreams runs a check in each virtual host, if a fixture of the given level has streams.
func (n *node) inEachWithStreams(t *testing.T, level uint16, run func(*session)) {
	if level >= fsm.LevelStreams {
		n.inEachVhost(t, run)
	}
}

// checkStreams checks that offsets, arrival times, cursors and shovels continue from the stored state.
func checkStreams(m *fsm.Machine, s *session) {
	v, _ := m.Vhost(s.vhost)
	q, _ := m.Queue(v.Number, "log")
	info, _ := m.Stream(q.Number)
	cursors := m.Cursors(q.Number)
	if len(cursors) != 2 || info.First == 1 || cursors[0].Missed != info.First-1 || m.SeekStream(q.Number, info.LastTime) != info.First {
		s.t.Errorf("%s has the stream %+v with the cursors %+v", s.vhost, info, cursors)
	}
	s.publish("", "log", message(fmt.Sprint(streamMessages), nil))
	consumer := s.consumeStream("log", table{"x-stream-cursor": "reader"})
	for offset := streamMessages - 1; offset <= streamMessages; offset++ {
		if _, got := s.nextOffset(consumer); got != fmt.Sprint(offset) {
			s.t.Errorf("the cursor delivered offset %s, want %d", got, offset)
		}
	}
	s.expectIDs("aging", "0 1")

	s.publish("", "original", message("4", nil))
	s.awaitIDs("shovelled", "2 3 4")
	s.awaitIDs("copy", "2 3 4")
	s.nextOffset(s.consumeStream("copy", table{"x-stream-offset": "first"}))
}

// checkCopyOrigin checks that the cursor of the copy still identifies its source.
func checkCopyOrigin(m *fsm.Machine, s *session) {
	v, _ := m.Vhost(s.vhost)
	source, _ := m.Queue(v.Number, "original")
	target, _ := m.Queue(v.Number, "copy")
	if c, _ := m.Cursor(target.Number, "copied"); c.Origin != source.Number-v.Number {
		s.t.Errorf("the copy in %s has the origin %d, want %d", s.vhost, c.Origin, source.Number-v.Number)
	}
}

// checkStreamsAged checks the state after the one-hour retention has ended.
func checkStreamsAged(s *session) { s.awaitIDs("aging", "") }
