package fsm

import (
	"errors"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
)

// ScannedMessage is a message in a StreamScan. Its properties may include the BCC header.
type ScannedMessage = msgstore.Scanned

// StreamScan receives the result of ScanStream, in memory that the next call reuses.
type StreamScan struct {
	Messages    []ScannedMessage // their arrival is a real time
	First, Next uint64           // see StreamInfo; both are 0 if the stream does not exist
	// Oversized is the size of the next message if that alone exceeds the limit of the scan. Messages is
	// then empty.
	Oversized int

	scan msgstore.Scan
}

// Reset drops the references to the messages, so that the scan can be kept for later use.
func (s *StreamScan) Reset() {
	s.scan.Reset()
	s.Messages, s.First, s.Next, s.Oversized = nil, 0, 0, 0
}

// ScanStream is like ReadStream, but allocates nothing per message, and bytes also covers properties and
// names. It ends before a corrupt message, and returns a *CorruptError if that is the first.
func (m *Machine) ScanStream(number, from uint64, count, bytes int, into *StreamScan) error {
	into.Reset()
	m.mu.RLock()
	s, files := stateOf(m), m.files
	if q := s.streams[number]; q != nil {
		into.First, into.Next = q.firstRetained(), q.messages.NextSequence()
		into.Oversized = into.scan.List(&q.messages, number, from, count, bytes)
		into.Messages = into.scan.Messages
		var arrived, offset int64
		for i := range into.Messages {
			message := &into.Messages[i]
			if message.Arrived != arrived {
				arrived, offset = message.Arrived, s.realTime.Offset(message.Arrived)
			}
			message.Arrived += offset
		}
	}
	m.mu.RUnlock()
	if len(into.Messages) == 0 || into.scan.Load(files) == nil {
		return nil
	}
	return m.rereadScan(number, bytes, into)
}

// rereadScan fills a scan whose files could not be read. Read follows moved files, and starts repairs.
func (m *Machine) rereadScan(number uint64, bytes int, s *StreamScan) error {
	listed := s.Messages
	s.Messages = nil
	read, _, err := m.Read(number, listed[0].Sequence, len(listed), bytes, nil)
	corrupt, _ := errors.AsType[*CorruptError](err)
	if err != nil && corrupt == nil {
		return err
	}
	n := 0
	for ; n < len(read) && read[n].Sequence == listed[n].Sequence; n++ {
		from, to := &read[n], &listed[n]
		to.Exchange, to.RoutingKey, to.Properties, to.Body = from.Exchange, from.RoutingKey, from.Properties, from.Body
	}
	if corrupt != nil && slices.Contains(corrupt.Sequences, listed[0].Sequence) {
		return err
	}
	s.Messages = listed[:n] // none if retention has removed the first meanwhile
	return nil
}
