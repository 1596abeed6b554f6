package spec

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// Component is the parameter component of shovels.
const Component = "shovel"

// ErrUnsupported marks a definition that RabbitMQ accepts but Warren cannot run.
var ErrUnsupported = errors.New("not supported")

const (
	defaultPrefetch       = 1000
	maxPrefetch           = math.MaxUint16
	defaultReconnectDelay = 5 * time.Second
	maxReconnectDelay     = 365 * 24 * time.Hour
)

// Spec is a valid definition.
type Spec struct {
	Source         Source
	Destination    Destination
	AckMode        AckMode
	ReconnectDelay time.Duration // 0 means that a shovel that fails stays stopped
}

// AckMode is the point at which a shovel acknowledges a message at its source.
type AckMode string

// The values of ack-mode.
const (
	OnConfirm AckMode = "on-confirm"
	OnPublish AckMode = "on-publish"
	NoAck     AckMode = "no-ack"
)

// End holds the settings that a source and a destination have in common.
type End struct {
	Protocol       string // "amqp091" or "local"
	URIs           []URI  // alternatives; at least one
	Queue          string
	QueueArguments amqp091.Table // for declaring Queue if it does not exist
	Predeclared    bool          // Queue is never declared
}

// Source is where a shovel takes messages from: Queue, or else a queue of its own that is bound to Exchange.
type Source struct {
	End
	Exchange, Key     string
	ConsumerTag       string
	ConsumerArguments amqp091.Table
	Prefetch          int
	Poll              bool // use basic.get instead of a consumer
	DeleteAfter       DeleteAfter
	Count             uint64 // for AfterCount
}

// DeleteAfter is the condition under which a shovel deletes itself.
type DeleteAfter uint8

// The kinds of src-delete-after.
const (
	Never            DeleteAfter = iota
	AfterQueueLength             // it has moved as many messages as the queue had at the start
	AfterCount                   // it has moved Source.Count messages
)

// Destination is where a shovel sends messages: to Queue, or else to an exchange.
type Destination struct {
	End
	Exchange, Key   *string // nil keeps the message's own
	KeepRoute       bool    // messages enter Queue with their original exchange and routing key
	StreamCursor    string  // if set, Queue is a copy of the source stream, whose progress this cursor records
	Unroutable      Unroutable
	ForwardHeaders  bool
	TimestampHeader bool
	Properties      []Override
}

// Override replaces one property of every message.
type Override struct {
	Property amqp091.Property
	Value    []byte // in the form that amqp091.PropertyBytes.AppendWith takes
}

// Parse validates a definition. A key whose value is null counts as absent.
func Parse(value string) (*Spec, error) {
	f, err := readFields(value)
	if err != nil {
		return nil, err
	}
	s := &Spec{Source: f.source(), Destination: f.destination()}
	s.AckMode = AckMode(f.keyword("ack-mode", string(OnConfirm), string(OnPublish), string(NoAck)))
	s.ReconnectDelay = f.seconds("reconnect-delay", defaultReconnectDelay, maxReconnectDelay)
	f.refuseAMQP10Keys()
	f.take("internal_owner") // has no effect without internal
	if f.flag("internal") {
		f.fail("internal shovels, which belong to a RabbitMQ plugin, are %w", ErrUnsupported)
	}
	// A misspelled key explains the other errors, such as a missing source.
	if err := f.unknown(); err != nil && !errors.Is(f.err, ErrUnsupported) {
		return nil, err
	}
	if f.err == nil {
		f.err = s.check()
	}
	if f.err != nil {
		return nil, f.err
	}
	return s, nil
}

// SameEnds reports whether two shovels differ at most in their pace and lifetime: the prefetch
// count, ack-mode, reconnect-delay, src-delete-after and dest-unroutable.
func (s *Spec) SameEnds(other *Spec) bool {
	from, to := other.Source, other.Destination
	to.Unroutable = s.Destination.Unroutable
	from.Prefetch, from.DeleteAfter, from.Count = s.Source.Prefetch, s.Source.DeleteAfter, s.Source.Count
	return reflect.DeepEqual(s.Source, from) && reflect.DeepEqual(s.Destination, to)
}

func (f *fields) end(side string) End {
	e := End{Protocol: f.keyword(side+"-protocol", "amqp091", "local", "amqp10")}
	if e.Protocol == "amqp10" {
		f.fail("%s-protocol amqp10 is %w: Warren's shovels use AMQP 0-9-1", side, ErrUnsupported)
	}
	e.URIs = f.uris(side+"-uri", e.Protocol == "local")
	e.Queue = f.name(side + "-queue")
	e.QueueArguments = f.table(side + "-queue-args")
	e.Predeclared = f.flag(side + "-predeclared")
	return e
}

func (f *fields) source() Source {
	s := Source{End: f.end("src"), Exchange: f.name("src-exchange"), Key: f.name("src-exchange-key"),
		ConsumerTag: f.name("src-consumer-name"), ConsumerArguments: f.table("src-consumer-args"),
		Poll: f.flag("src-poll"), Prefetch: defaultPrefetch}
	if n, ok := f.count(f.spelling("src-prefetch-count", "prefetch-count"), math.MaxInt64); ok {
		if s.Prefetch = int(min(n, maxPrefetch)); n == 0 { // 0 is AMQP's "no limit"
			s.Prefetch = maxPrefetch
		}
	}
	s.DeleteAfter, s.Count = f.deleteAfter(f.spelling("src-delete-after", "delete-after"))
	return s
}

func (f *fields) destination() Destination {
	d := Destination{End: f.end("dest"), Exchange: f.optionalName("dest-exchange"),
		Key: f.optionalName("dest-exchange-key"), KeepRoute: f.flag("dest-keep-route"),
		StreamCursor:    f.name("dest-stream-cursor"),
		Unroutable:      f.unroutable(),
		ForwardHeaders:  f.flag(f.spelling("dest-add-forward-headers", "add-forward-headers")),
		TimestampHeader: f.flag(f.spelling("dest-add-timestamp-header", "add-timestamp-header")),
		Properties:      f.overrides(f.spelling("dest-publish-properties", "publish-properties"))}
	if d.Queue != "" { // some clients send "" for the keys that they do not use
		if d.Exchange != nil && *d.Exchange == "" {
			d.Exchange = nil
		}
		d.Key = nil // RabbitMQ ignores it too
	}
	return d
}

// refuseAMQP10Keys accepts the keys of AMQP 1.0 shovels only with an empty value.
func (f *fields) refuseAMQP10Keys() {
	for _, key := range []string{"src-address", "dest-address", "dest-properties",
		"dest-application-properties", "dest-message-annotations"} {
		if !isEmpty(f.take(key)) {
			f.fail("%s is only for AMQP 1.0 shovels; remove it", key)
		}
	}
}

// check refuses keys that contradict each other.
func (s *Spec) check() error {
	from, to := &s.Source, &s.Destination
	switch {
	case from.Queue == "" && from.Exchange == "":
		return errors.New("a shovel needs src-queue or src-exchange")
	case from.Queue != "" && from.Exchange != "":
		return errors.New("give either src-queue or src-exchange, not both")
	case to.Queue != "" && to.Exchange != nil:
		return errors.New("give either dest-queue or dest-exchange, not both")
	case s.AckMode == NoAck && from.DeleteAfter == AfterCount:
		return errors.New("a number in src-delete-after needs the ack-mode on-confirm or on-publish")
	case from.Poll && (len(from.ConsumerArguments) > 0 || from.ConsumerTag != ""):
		return errors.New("src-poll uses no consumer; remove src-consumer-args and src-consumer-name")
	case to.KeepRoute && to.Queue == "":
		return errors.New("dest-keep-route needs dest-queue")
	case to.StreamCursor != "" && (!to.KeepRoute || from.Queue == "" || from.Poll || s.AckMode == NoAck):
		return errors.New("dest-stream-cursor needs src-queue and dest-keep-route, and excludes src-poll and no-ack")
	}
	for i := range to.URIs {
		if to.KeepRoute && !to.URIs[i].Local {
			return fmt.Errorf("dest-keep-route needs a dest-uri without a host, such as %q", "amqp:///VHOST")
		}
	}
	return nil
}
