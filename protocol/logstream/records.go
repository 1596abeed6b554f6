package logstream

import (
	"fmt"
	"time"
)

// Heartbeat follows the command at Index, and states that no later entry was confirmed before Time.
// Its data is the time in Unix ms (8), the hash (8) and the level (2). Readers ignore further bytes.
type Heartbeat struct {
	Index        uint64
	Time         time.Time
	Hash         uint64 // of the sending node's state at Index
	FeatureLevel uint16
}

// Record encodes the heartbeat.
func (h Heartbeat) Record() Record {
	data := bigEndian.AppendUint64(bigEndian.AppendUint64(nil, uint64(h.Time.UnixMilli())), h.Hash)
	return Record{Kind: KindHeartbeat, Index: h.Index, Data: bigEndian.AppendUint16(data, h.FeatureLevel)}
}

// Heartbeat decodes a heartbeat.
func (r Record) Heartbeat() (Heartbeat, error) {
	if r.Kind != KindHeartbeat || len(r.Data) < 18 {
		return Heartbeat{}, fmt.Errorf("%w: expected a heartbeat", ErrCorrupt)
	}
	return Heartbeat{Index: r.Index, Time: time.UnixMilli(int64(bigEndian.Uint64(r.Data))).UTC(),
		Hash: bigEndian.Uint64(r.Data[8:]), FeatureLevel: bigEndian.Uint16(r.Data[16:])}, nil
}

// Message is a message of a queue. Its data is the fields in order, each after its length (4).
type Message struct{ Exchange, RoutingKey, Properties, Body []byte }

func (m *Message) fields() [4]*[]byte {
	return [4]*[]byte{&m.Exchange, &m.RoutingKey, &m.Properties, &m.Body}
}

// Record encodes the message.
func (m Message) Record() Record {
	r := Record{Kind: KindMessage}
	for _, field := range m.fields() {
		r.Data = append(bigEndian.AppendUint32(r.Data, uint32(len(*field))), *field...)
	}
	return r
}

// Message decodes a message, which refers to the record's data.
func (r Record) Message() (m Message, err error) {
	rest := r.Data
	for _, field := range m.fields() {
		if r.Kind != KindMessage || len(rest) < 4 || uint64(bigEndian.Uint32(rest)) > uint64(len(rest)-4) {
			return Message{}, fmt.Errorf("%w: expected a message", ErrCorrupt)
		}
		end := 4 + int(bigEndian.Uint32(rest))
		*field, rest = rest[4:end:end], rest[end:]
	}
	return m, nil
}

// Scheduled is a scheduled message of a queue. Its data is the due time in Unix ms (8), and that of
// the Message.
type Scheduled struct {
	Message
	Due time.Time
}

// Record encodes the message.
func (s Scheduled) Record() Record {
	return Record{Kind: KindScheduled, Data: append(bigEndian.AppendUint64(nil, uint64(s.Due.UnixMilli())), s.Message.Record().Data...)}
}

// Scheduled decodes a scheduled message, which refers to the record's data.
func (r Record) Scheduled() (Scheduled, error) {
	if r.Kind != KindScheduled || len(r.Data) < 8 {
		return Scheduled{}, fmt.Errorf("%w: expected a scheduled message", ErrCorrupt)
	}
	m, err := Record{Kind: KindMessage, Data: r.Data[8:]}.Message()
	return Scheduled{m, time.UnixMilli(int64(bigEndian.Uint64(r.Data))).UTC()}, err
}
