// Package frame encodes and decodes the frames of RabbitMQ's binary stream protocol, and unpacks its
// sub-batches. It uses no socket.
//
// A frame is its size, a key, a version and the command's fields, all big-endian. The size is a uint32
// that does not count itself.
package frame

import (
	"encoding/binary"
	"errors"
)

var be = binary.BigEndian

// Key identifies a command.
type Key uint16

// The commands. An answer has the key of its request, plus Response.
const (
	DeclarePublisher Key = iota + 1
	Publish
	PublishConfirm
	PublishError
	QueryPublisherSequence
	DeletePublisher
	Subscribe
	Deliver
	Credit
	StoreOffset
	QueryOffset
	Unsubscribe
	Create
	Delete
	Metadata
	MetadataUpdate
	PeerProperties
	SaslHandshake
	SaslAuthenticate
	Tune
	Open
	Close
	Heartbeat
	Route
	Partitions
	ConsumerUpdate
	ExchangeCommandVersions
	StreamStats
	CreateSuperStream
	DeleteSuperStream
	ResolveOffsetSpec

	Response Key = 0x8000
)

// Code is the outcome of a request, or the cause of a close.
type Code uint16

// The codes.
const (
	OK Code = iota + 1
	NoStream
	SubscriptionExists
	NoSubscription
	StreamExists
	StreamUnavailable
	UnsupportedMechanism
	AuthenticationFailure
	SASLError
	_
	_
	VhostAccessFailure
	UnknownFrame
	FrameTooLarge
	InternalError
	AccessRefused
	PreconditionFailed
	NoPublisher
	NoOffset
	CannotChangeMechanism
	CannotChangeUser
)

// The errors of reading and decoding wrap one of these.
var (
	ErrMalformed = errors.New("malformed frame")
	ErrTooLarge  = errors.New("frame too large")
)

// Property is an entry of a map.
type Property struct{ Key, Value string }
