package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"github.com/klauspost/compress/zstd"
)

// Keys of the binary stream protocol's commands.
const (
	keyDeclarePublisher = 1
	keyPublish          = 2
	keyConfirm          = 3
	keySubscribe        = 7
	keyDeliver          = 8
	keyCredit           = 9
	keyUnsubscribe      = 12
	keyPeerProperties   = 17
	keySASLHandshake    = 18
	keySASLAuthenticate = 19
	keyTune             = 20
	keyOpen             = 21
	keyResponse         = 0x8000 // added to the key of a request
)

const (
	chunkCredit    = 10
	fromFirst      = uint16(1)
	onlyID         = uint8(0) // of a connection's publisher or subscription
	responseOK     = 1
	maxStreamFrame = 1 << 20
)

// streamClient speaks the binary stream protocol, with one publisher or subscription. It parses only
// the headers of chunks, so that it leaves the CPUs to the nodes.
type streamClient struct {
	socket net.Conn
	in     *bufio.Reader
	frame  []byte // the last one received
	lastID uint64 // the last publishing ID sent
}

// dialStream logs in as guest. The connection closes when ctx ends.
func dialStream(ctx context.Context, address string) (*streamClient, error) {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = socket.Close() })
	c := &streamClient{socket: socket, in: bufio.NewReaderSize(socket, 64<<10)}
	login := []byte("\x00guest\x00guest")
	err = cmp.Or(c.call(keyPeerProperties, uint32(0)), c.call(keySASLHandshake),
		c.call(keySASLAuthenticate, "PLAIN", uint32(len(login)), login))
	if err == nil {
		_, err = c.expect(keyTune)
	}
	return c, cmp.Or(err, c.send(keyTune, uint32(maxStreamFrame), uint32(0)), c.call(keyOpen, "/"))
}

// encode concatenates strings, bytes and integers of a fixed size.
func encode(b []byte, fields ...any) []byte {
	for _, field := range fields {
		if s, ok := field.(string); ok {
			b = append(binary.BigEndian.AppendUint16(b, uint16(len(s))), s...)
		} else {
			b, _ = binary.Append(b, binary.BigEndian, field)
		}
	}
	return b
}

func streamFrame(key uint16, fields ...any) []byte {
	frame := encode(encode(nil, uint32(0), key, uint16(1)), fields...)
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	return frame
}

func (c *streamClient) send(key uint16, fields ...any) error {
	_, err := c.socket.Write(streamFrame(key, fields...))
	return err
}

// expect returns the fields of the next frame, which are valid until the next call. It discards the
// chunks that arrive before any other kind of frame.
func (c *streamClient) expect(key uint16) ([]byte, error) {
	for {
		_ = c.socket.SetDeadline(time.Now().Add(requestTimeout))
		head, err := c.in.Peek(4)
		if err != nil {
			return nil, err
		}
		size := 4 + int(binary.BigEndian.Uint32(head))
		c.frame = slices.Grow(c.frame[:0], size)[:size]
		if _, err := io.ReadFull(c.in, c.frame); err != nil {
			return nil, err
		}
		if got := binary.BigEndian.Uint16(c.frame[4:]); got == key {
			return c.frame[8:], nil
		} else if got != keyDeliver {
			return nil, fmt.Errorf("got the frame %.100q, want key %#x", c.frame, key)
		}
	}
}

// call sends a request, and fails unless the broker accepts it.
func (c *streamClient) call(key uint16, fields ...any) error {
	if err := c.send(key, uint32(0), encode(nil, fields...)); err != nil {
		return err
	}
	answer, err := c.expect(key | keyResponse)
	if err == nil && binary.BigEndian.Uint16(answer[4:]) != responseOK {
		err = fmt.Errorf("command %d got code %d", key, binary.BigEndian.Uint16(answer[4:]))
	}
	return err
}

// publishFrame is a Publish frame whose entries have the same length.
type publishFrame struct {
	bytes   []byte
	entries int
}

// newPublishFrame returns a frame of messages, which may form one zstd sub-batch. Their bytes can be
// compressed to about half.
func newPublishFrame(messages, size int, compressed bool) publishFrame {
	var entries, batch []byte
	for range messages {
		message := encode(nil, uint32(size))
		for range size {
			message = append(message, byte(rand.N(16)))
		}
		entries, batch = encode(entries, uint64(0), message), append(batch, message...)
	}
	if !compressed {
		return publishFrame{streamFrame(keyPublish, onlyID, uint32(messages), entries), messages}
	}
	const zstdSubBatch = uint8(0x80 | 4<<4)
	packed := zstd.EncodeTo(nil, batch)
	entry := encode(nil, uint64(0), zstdSubBatch, uint16(messages), uint32(len(batch)), uint32(len(packed)), packed)
	return publishFrame{streamFrame(keyPublish, onlyID, uint32(1), entry), 1}
}

// publish sends a frame repeatedly with new IDs, with at most window frames unconfirmed, and waits for
// all confirms.
func (c *streamClient) publish(f publishFrame, times, window int) error {
	const headBytes = 13
	entries := f.bytes[headBytes:]
	for sent, confirmed := 0, 0; confirmed < times*f.entries; {
		if sent < times && sent-confirmed/f.entries < window {
			for entry := range slices.Chunk(entries, len(entries)/f.entries) {
				c.lastID++
				binary.BigEndian.PutUint64(entry, c.lastID)
			}
			if _, err := c.socket.Write(f.bytes); err != nil {
				return err
			}
			sent++
			continue
		}
		confirm, err := c.expect(keyConfirm)
		if err != nil {
			return err
		}
		confirmed += int(binary.BigEndian.Uint32(confirm[1:]))
	}
	return nil
}

func (c *streamClient) subscribe(stream string) error {
	return c.call(keySubscribe, onlyID, stream, fromFirst, uint16(chunkCredit), uint32(0))
}

// receive reads a chunk that must begin at an offset, renews its credit, and returns the next offset.
func (c *streamClient) receive(offset int) (int, error) {
	const countAt, offsetAt = 5, 25
	chunk, err := c.expect(keyDeliver)
	if err != nil {
		return 0, err
	}
	if first := binary.BigEndian.Uint64(chunk[offsetAt:]); first != uint64(offset) {
		return 0, fmt.Errorf("got a chunk at offset %d, want %d", first, offset)
	}
	return offset + int(binary.BigEndian.Uint32(chunk[countAt:])), c.send(keyCredit, onlyID, uint16(1))
}

// replay reads a stream from its start until it has count messages.
func (c *streamClient) replay(stream string, count int) error {
	err := c.subscribe(stream)
	for offset := 0; offset < count && err == nil; {
		offset, err = c.receive(offset)
	}
	if err != nil {
		return err
	}
	return c.call(keyUnsubscribe, onlyID)
}
