package mqtt

import (
	"io"

	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

// Reader decodes packets from a stream. After an I/O error, such as a deadline, it can continue
// where it stopped. After an *Error it cannot. Its fields may change between calls.
type Reader struct {
	// Version is set by the first CONNECT, also by an invalid one. Until then, other packets are refused.
	Version Version
	// MaxPacket limits the bytes of a whole packet.
	MaxPacket int
	// MaxBuffered, if positive, is the size above which a payload is left for Read. It also limits
	// the rest of a packet.
	MaxBuffered int

	in        buffer
	pending   int // unread bytes of the last payload
	lastTopic string
}

// NewReader returns a Reader for packets of at most maxPacket bytes.
func NewReader(source io.Reader, maxPacket int) *Reader {
	return &Reader{MaxPacket: maxPacket, in: buffer{source: source}}
}

// Buffered returns how many bytes have arrived, but have not been returned.
func (r *Reader) Buffered() int { return len(r.in.data) }

// Next skips any unread payload and decodes a packet. Strings are copies, whereas byte slices are valid
// only until Next is called again. Invalid input gives an *Error; other errors are the source's.
func (r *Reader) Next(p *Packet) error {
	*p = Packet{} // or an idle connection would keep the buffer of its last packet
	for {
		skip := min(r.pending, len(r.in.data))
		r.in.data, r.pending = r.in.data[skip:], r.pending-skip
		if len(r.in.data) > 0 {
			if complete, err := r.decode(p); complete || err != nil {
				return err
			}
		}
		if err := r.in.fill(); err != nil {
			return r.explain(err)
		}
	}
}

// decode consumes a packet if enough of it has arrived. Otherwise it takes constant time.
func (r *Reader) decode(p *Packet) (complete bool, err error) {
	if err := decodeFirst(p, r.Version, r.in.data[0]); err != nil {
		return false, err
	}
	d := decoder{fields{b: r.in.data[1:]}, r.Version}
	length := d.varint(r.Version)
	if d.err != nil {
		return false, unlessOverrun(d.err)
	}
	header := len(r.in.data) - len(d.b)
	d.b = d.b[:min(len(d.b), length)]
	if r.Version == 0 { // a refusal needs the version
		start := decoder{fields: fields{b: d.b[:min(len(d.b), len("\x00\x06MQIsdp\x03"))]}}
		start.protocol()
		r.Version = start.version
		if err := decodeFirst(p, r.Version, r.in.data[0]); err != nil {
			return false, err
		}
	}
	if header+length > r.MaxPacket {
		return false, Errorf(PacketTooLarge, "%s has %d bytes; the limit is %d", p.Type, header+length, r.MaxPacket)
	}
	if r.MaxBuffered > 0 && length > r.MaxBuffered {
		switch offset, err := payloadOffset(d, p, length); {
		case err != nil:
			return false, unlessOverrun(err)
		case offset > r.MaxBuffered:
			return false, Errorf(PacketTooLarge, "%s has %d bytes besides any payload; the limit is %d", p.Type, offset, r.MaxBuffered)
		case length-offset > r.MaxBuffered:
			length, p.Pending = offset, length-offset
		}
	}
	if len(d.b) < length {
		return false, nil
	}
	if d.b = d.b[:length]; p.Type == Publish {
		p.Topic = r.lastTopic
	}
	d.body(p)
	if p.Topic != "" && len(p.Topic) <= topic.MaxBytes {
		r.lastTopic = p.Topic
	}
	r.in.data, r.pending = r.in.data[header+length:], p.Pending
	return true, d.err
}

// payloadOffset returns how many of a packet's length bytes precede its payload, or errOverrun if
// too few have arrived to tell.
func payloadOffset(d decoder, p *Packet, length int) (offset int, err error) {
	if p.Type != Publish {
		return length, nil
	}
	arrived := len(d.b)
	d.binary()
	if p.QoS > 0 {
		d.take(2)
	}
	if d.version == V5 {
		offset = d.varint(V5)
	}
	offset += arrived - len(d.b)
	if d.err == nil && offset > length || d.err == errOverrun && arrived == length {
		return 0, Errorf(MalformedPacket, "the topic or the properties overrun their packet")
	}
	return offset, d.err
}

func unlessOverrun(err error) error {
	if err == errOverrun {
		return nil
	}
	return err
}

// Read reads the pending payload of the last packet, and then returns io.EOF.
func (r *Reader) Read(b []byte) (n int, err error) {
	if r.pending == 0 {
		return 0, io.EOF
	}
	if b = b[:min(len(b), r.pending)]; len(r.in.data) > 0 {
		n = copy(b, r.in.data)
		r.in.data = r.in.data[n:]
	} else {
		n, err = r.in.source.Read(b)
	}
	r.pending -= n
	return n, r.explain(err)
}

// explain distinguishes a stream that ends within a packet.
func (r *Reader) explain(err error) error {
	if err == io.EOF && r.pending+len(r.in.data) > 0 {
		return io.ErrUnexpectedEOF
	}
	return err
}
