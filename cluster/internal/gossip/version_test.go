package gossip

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"testing"
	"testing/iotest"
	"time"
)

const testLabel = "\xf4\x06" + gossipLabel

// ping returns a plain ping that is long enough to be taken for an encrypted message. Its last byte
// is invalid as padding.
func ping(sequence byte) []byte {
	return slices.Concat([]byte("\x00\x82\xa5SeqNo"), []byte{sequence}, []byte("\xa1x\xda\x00\x28"),
		bytes.Repeat([]byte{0xff}, 40))
}

// seal encrypts a message with key "a". The nonce is fixed, so every run sends the same bytes.
func seal(t *testing.T, plain, authenticated []byte) []byte {
	t.Helper()
	block, err := aes.NewCipher(keysNamed("a")[0])
	if err != nil {
		t.Fatal(err)
	}
	gcm, err := cipher.NewGCM(block)
	if err != nil {
		t.Fatal(err)
	}
	nonce := bytes.Repeat([]byte{1}, gcm.NonceSize())
	return slices.Concat([]byte{1}, nonce, gcm.Seal(nil, nonce, plain, authenticated))
}

func sealStream(t *testing.T, plain []byte) []byte {
	t.Helper()
	header := binary.BigEndian.AppendUint32([]byte{10}, uint32(len(seal(t, plain, nil))))
	return slices.Concat(header, seal(t, plain, slices.Concat(header, []byte(gossipLabel))))
}

// damaged returns every truncation and every single-bit flip of message.
func damaged(message []byte) (all [][]byte) {
	for i := range message {
		all = append(all, message[:i])
		for bit := range 8 {
			flipped := slices.Clone(message)
			flipped[i] ^= 1 << bit
			all = append(all, flipped)
		}
	}
	return all
}

func dialNode(t *testing.T, network string, n *testNode) net.Conn {
	t.Helper()
	c, err := net.Dial(network, n.Address())
	if err != nil {
		t.Fatal(err)
	}
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	return c
}

// exchange sends message, ends the stream, and returns what the other side sent.
func exchange(c net.Conn, message []byte) []byte {
	defer c.Close()
	_, _ = c.Write(message)
	_ = c.(*net.TCPConn).CloseWrite()
	answer, _ := io.ReadAll(c)
	return answer
}

func inModesWithKeys(t *testing.T, test func(*testing.T, *testNode)) {
	for _, mode := range []string{"accept", "prefer", "require"} {
		t.Run(mode, func(t *testing.T) { test(t, startNode(t, "n1", mode, "a")) })
	}
}

func TestDamagedPacketsLeaveTheNodeRunning(t *testing.T) {
	inModesWithKeys(t, func(t *testing.T, n *testNode) {
		c := dialNode(t, "udp", n)
		defer c.Close()
		valid := append([]byte(testLabel), seal(t, ping(1), []byte(gossipLabel))...)
		for _, packet := range damaged(valid) {
			_, _ = c.Write(packet)
			_, _ = c.Write(valid)
			if _, err := c.Read(make([]byte, 1024)); err != nil {
				t.Fatalf("no answer to a ping after %x: %v", packet, err)
			}
		}
	})
}

func TestPlainPingIsAnsweredUnlessEncryptionIsRequired(t *testing.T) {
	for _, mode := range []string{"off", "accept", "prefer", "require"} {
		n := startNode(t, "n1", mode, "a")
		c := dialNode(t, "udp", n)
		defer c.Close()
		_, _ = c.Write(append([]byte(testLabel), ping(1)...))
		if mode == "require" {
			eventually(t, "a warning", func() bool { return n.logs.has(otherIsPlain) })
		} else if _, err := c.Read(make([]byte, 1024)); err != nil {
			t.Errorf("%s: %v", mode, err)
		}
	}
}

func TestDamagedStreamsLeaveTheNodeRunning(t *testing.T) {
	inModesWithKeys(t, func(t *testing.T, n *testNode) {
		valid := append([]byte(testLabel), sealStream(t, ping(1))...)
		for _, message := range damaged(valid) {
			exchange(dialNode(t, "tcp", n), message)
		}
		if answer := exchange(dialNode(t, "tcp", n), valid); len(answer) == 0 {
			t.Error("no answer to a valid ping")
		}
	})
}

func TestDamagedRepliesLeaveTheNodeRunning(t *testing.T) {
	// The state of no nodes, followed by bytes that are invalid as padding.
	valid := sealStream(t, append([]byte("\x06\x80"), bytes.Repeat([]byte{0xff}, 16)...))
	inModesWithKeys(t, func(t *testing.T, n *testNode) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		join := func(reply []byte) error {
			done := make(chan struct{})
			go func() {
				defer close(done)
				if c, err := l.Accept(); err == nil {
					exchange(c, reply)
				}
			}()
			_, err := n.list.Join([]string{l.Addr().String()})
			<-done
			return err
		}
		for _, reply := range damaged(valid) {
			if join(reply) == nil {
				t.Errorf("joined with the reply %x", reply)
			}
		}
		if err := join(valid); err != nil {
			t.Errorf("the valid reply: %v", err)
		}
	})
}

// readerConn is a connection that can only be read.
type readerConn struct {
	net.Conn
	from io.Reader
}

func (c readerConn) Read(b []byte) (int, error) { return c.from.Read(b) }

func FuzzGuardedStream(f *testing.F) {
	f.Add([]byte("\x0a\x00\x00\x00\x02\x00x"))
	f.Add([]byte("\x0a\x00\x00\x00\x02\x01x"))
	f.Add([]byte("\x06\x00\x00\x00\x02\x00x"))
	f.Fuzz(func(t *testing.T, message []byte) {
		refuse := len(message) > 5 && message[0] == 10 && message[5] == 0
		sent := append([]byte(testLabel), message...)
		for _, from := range []io.Reader{bytes.NewReader(sent), iotest.OneByteReader(bytes.NewReader(sent))} {
			got, err := io.ReadAll(&guardedStream{Conn: readerConn{from: from}, start: len(testLabel)})
			if refuse != (err != nil) || !refuse && !bytes.Equal(got, sent) {
				t.Errorf("got %x and error %v", got, err)
			}
		}
	})
}
