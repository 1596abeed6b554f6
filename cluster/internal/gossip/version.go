package gossip

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"net"
	"slices"
)

// memberlist does not authenticate the version byte of an encrypted message. If that byte is
// changed from 1, which all nodes send, to 0, the message still decrypts, and memberlist panics
// when it removes padding that is not there. This file keeps version 0 from being decrypted.

// Parts of memberlist's wire format.
const (
	typeEncrypted = 10 // followed by a length and the encrypted message; only in streams
	typeChecksum  = 12 // followed by a CRC-32 and a message; only in packets
	typeLabel     = 244
	paddedVersion = 0
	// versionOffset is the position of the version byte in a stream's message, after type and length.
	versionOffset = 5
)

// labelHeader starts each packet, and each stream in the direction from the dialing node.
// memberlist discards those with any other start before it decrypts them.
var labelHeader = append([]byte{typeLabel, byte(len(gossipLabel))}, gossipLabel...)

var errPaddedVersion = errors.New("the message is damaged: it has encryption version 0")

// guardPacket returns a packet that memberlist cannot decrypt as version 0. Such a packet cannot be
// dropped, since a plain ping starts with the same byte. It gets a checksum header instead, which
// marks it as plain text.
func guardPacket(packet []byte) []byte {
	message, labelled := bytes.CutPrefix(packet, labelHeader)
	if !labelled || len(message) == 0 || message[0] != paddedVersion {
		return packet
	}
	checksum := binary.BigEndian.AppendUint32([]byte{typeChecksum}, crc32.ChecksumIEEE(message))
	return slices.Concat(labelHeader, checksum, message)
}

// guardedStream is a connection whose reads fail if its message has encryption version 0.
// memberlist reads one message from each connection.
type guardedStream struct {
	net.Conn
	start int    // bytes that precede the message
	head  []byte // the bytes read so far, up to the version
}

func (s *guardedStream) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	version := s.start + versionOffset
	s.head = append(s.head, b[:min(n, version+1-len(s.head))]...)
	if len(s.head) > version && s.head[s.start] == typeEncrypted && s.head[version] == paddedVersion {
		return 0, errPaddedVersion
	}
	return n, err
}
