package streamtest

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"

	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
)

type builder = frame.Builder

// Where a subscription can start.
var (
	First = streamarg.OffsetSpec{Type: streamarg.FirstOffset}
	Next  = streamarg.OffsetSpec{Type: streamarg.NextOffset}
)

// At returns the position of an offset.
func At(offset uint64) streamarg.OffsetSpec {
	return streamarg.OffsetSpec{Type: streamarg.AtOffset, Value: int64(offset)}
}

func addOffset(f builder, s streamarg.OffsetSpec) builder {
	if f = f.Uint16(uint16(s.Type)); s.Type >= streamarg.AtOffset {
		f = f.Uint64(uint64(s.Value))
	}
	return f
}

// addPairs adds a map from alternating keys and values.
func addPairs(f builder, pairs []string) builder {
	f = f.Count(len(pairs) / 2)
	for _, s := range pairs {
		f = f.Text(s)
	}
	return f
}

func (c *Conn) do(key frame.Key, fields func(builder) builder) error {
	_, err := c.Call(key, fields)
	return err
}

// Named sends a request whose only field is a name, such as frame.Delete.
func (c *Conn) Named(key frame.Key, name string) (*Fields, error) {
	return c.Call(key, func(f builder) builder { return f.Text(name) })
}

// Authenticate logs in with PLAIN.
func (c *Conn) Authenticate(user, password string) error {
	return c.do(frame.SaslAuthenticate, func(f builder) builder {
		// Two bytes of zeros and a string are the same as a list of bytes.
		return f.Text("PLAIN").Uint16(0).Text("\x00" + user + "\x00" + password)
	})
}

// Open does the handshake, without heartbeats. It returns the server's properties as keys and values.
func (c *Conn) Open(user, password, vhost string) ([]string, error) {
	if err := c.Authenticate(user, password); err != nil {
		return nil, err
	}
	c.Write(frame.Begin(nil, frame.Tune|frame.Response).Uint32(0).Uint32(0).End())
	f, err := c.Named(frame.Open, vhost)
	return f.Texts(2), err
}

// Close ends the connection in order. Without an error, its earlier frames have taken effect.
func (c *Conn) Close() error {
	defer c.Abort()
	return c.do(frame.Close, func(f builder) builder { return f.Code(frame.OK).Text("done") })
}

// Create creates a stream. Like all properties, its arguments are alternating keys and values.
func (c *Conn) Create(stream string, arguments ...string) error {
	return c.do(frame.Create, func(f builder) builder { return addPairs(f.Text(stream), arguments) })
}

// CreateSuperStream binds each partition with its own name as the key.
func (c *Conn) CreateSuperStream(name string, partitions ...string) error {
	return c.do(frame.CreateSuperStream, func(f builder) builder { return f.Text(name).Texts(partitions).Texts(partitions).Count(0) })
}

// DeclarePublisher declares a publisher, whose name may be "".
func (c *Conn) DeclarePublisher(id uint8, name, stream string) error {
	return c.do(frame.DeclarePublisher, func(f builder) builder { return f.Uint8(id).Text(name).Text(stream) })
}

// Query sends frame.QueryPublisherSequence or frame.QueryOffset.
func (c *Conn) Query(key frame.Key, name, stream string) (uint64, error) {
	f, err := c.Call(key, func(f builder) builder { return f.Text(name).Text(stream) })
	return f.Uint64(), err
}

// Subscribe starts a subscription.
func (c *Conn) Subscribe(id uint8, stream string, start streamarg.OffsetSpec, credit uint16, properties ...string) error {
	return c.do(frame.Subscribe, func(f builder) builder {
		return addPairs(addOffset(f.Uint8(id).Text(stream), start).Uint16(credit), properties)
	})
}

// Unsubscribe ends a subscription.
func (c *Conn) Unsubscribe(id uint8) error {
	return c.do(frame.Unsubscribe, func(f builder) builder { return f.Uint8(id) })
}

// Credit allows more chunks.
func (c *Conn) Credit(id uint8, chunks uint16) {
	c.Write(frame.Begin(nil, frame.Credit).Uint8(id).Uint16(chunks).End())
}

// StoreOffset stores an offset, which has no answer.
func (c *Conn) StoreOffset(name, stream string, offset uint64) {
	c.Write(frame.Begin(nil, frame.StoreOffset).Text(name).Text(stream).Uint64(offset).End())
}

// AnswerUpdate answers a ConsumerUpdate.
func (c *Conn) AnswerUpdate(e Event, start streamarg.OffsetSpec) {
	c.Write(addOffset(frame.Begin(nil, frame.ConsumerUpdate|frame.Response).Uint32(e.Correlation).Code(frame.OK), start).End())
}

// Entry is an entry of a Publish.
type Entry struct {
	ID      uint64
	Filter  *string // nil for none
	Encoded []byte  // from Message or Batch
}

// Message encodes a single message.
func Message(body string) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)
}

// Batch encodes a sub-batch with gzip.
func Batch(bodies ...string) []byte {
	var stored bytes.Buffer
	w, _ := gzip.NewWriterLevel(&stored, gzip.BestSpeed) // the level is valid
	size := 0
	for _, body := range bodies {
		n, _ := w.Write(Message(body)) // a Buffer does not fail
		size += n
	}
	_ = w.Close()
	b := binary.BigEndian.AppendUint16([]byte{0x90}, uint16(len(bodies)))
	b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b, uint32(size)), uint32(stored.Len()))
	return append(b, stored.Bytes()...)
}

// Publish sends one frame of version 2.
func (c *Conn) Publish(publisher uint8, entries ...Entry) {
	b := frame.Begin(nil, frame.Publish).Uint8(publisher).Count(len(entries)).End()
	b[7] = 2
	for _, e := range entries {
		if b = binary.BigEndian.AppendUint64(b, e.ID); e.Filter == nil {
			b = binary.BigEndian.AppendUint16(b, 1<<16-1)
		} else {
			b = append(binary.BigEndian.AppendUint16(b, uint16(len(*e.Filter))), *e.Filter...)
		}
		b = append(b, e.Encoded...)
	}
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	c.Write(b)
}
