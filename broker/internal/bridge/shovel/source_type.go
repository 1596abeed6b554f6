package shovel

import (
	"context"
	"errors"
	"strings"

	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// AMQP does not reveal the type of a remote queue, and the queue may be replaced by one of another type
// at any time. A shovel therefore guesses the type, and gives its consumer an argument that the other
// type refuses: x-stream-offset for a stream, and the default priority for any other queue.
const priorityName = "x-priority"

var errIsStream = errors.New("the queue is a stream")

// sourceKind is what a source knows about the type of its queue.
type sourceKind uint8

const (
	unknownKind sourceKind = iota // a remote queue
	isStream
	notStream
)

// declaresStream reports whether the shovel would declare a missing source as a stream.
func declaresStream(from *spec.Source) bool {
	declared, _ := from.QueueArguments.Lookup("x-queue-type")
	return string(declared.Raw) == "stream"
}

// canBeStream reports whether the shovel consumes from a queue that it could read as a stream.
func (r *streamReader) canBeStream() bool { return r.from.Queue != "" && !r.from.Poll }

// chooseType decides whether a connection reads its source as a stream. seemsEmpty is true if
// RabbitMQ counts no message, which for a stream it does seconds late.
func (r *streamReader) chooseType(kind sourceKind, seemsEmpty bool) {
	r.guessed = false
	switch {
	case !r.canBeStream() || kind == notStream && r.copies():
		r.isStream = false
	case kind == notStream:
		r.becomePlain()
	case kind == isStream || r.copies() || streamarg.Find(r.from.ConsumerArguments) != "":
		r.isStream = true
	default:
		// A shovel that stops at the length of an empty queue would start no consumer to test its guess.
		untested := r.from.DeleteAfter == spec.AfterQueueLength && seemsEmpty && !r.misjudged
		r.guessed, r.isStream = true, r.expectsStream || r.hasPosition() || untested
	}
}

// asQueue returns consumer arguments that a stream refuses. Every consumer needs them, since RabbitMQ may
// move it to a new queue of the same name.
func (r *streamReader) asQueue() amqp091.Table {
	if !r.canBeStream() || r.hasArgument(priorityName) {
		return r.from.ConsumerArguments
	}
	return withArgument(r.from.ConsumerArguments, priorityName, int64(0))
}

// checkRefusal returns a consumer's error, or errStartOver if that corrects the guess of the type.
func (r *streamReader) checkRefusal(err error) error {
	switch {
	case r.guessed && r.isStream && refuses(err, streamarg.OffsetName):
		r.becomePlain()
	case r.guessed && !r.isStream && (refuses(err, priorityName) || errors.Is(err, errIsStream)):
		r.expectsStream = true
	default:
		r.misjudged = false
		return err
	}
	return r.guessAgain(err)
}

// guessAgain returns errStartOver, or else failure if the previous guess was wrong too.
func (r *streamReader) guessAgain(failure error) error {
	if r.misjudged {
		return failure
	}
	r.misjudged = true
	return errStartOver
}

// refuses reports whether a remote broker has refused a consumer because of an argument. It ignores the
// rest of the text, which contains users' names.
func refuses(err error, argument string) bool {
	reason := strings.TrimPrefix(RefusalText(err), "PRECONDITION_FAILED - ")
	return serverCode(err) == amqp091.PreconditionFailed &&
		(strings.HasPrefix(reason, "invalid arg '"+argument+"'") || // RabbitMQ and Warren
			strings.HasPrefix(reason, argument+" not supported")) // LavinMQ
}

// becomePlain discards the position in a source that has shown that it is no stream.
func (r *streamReader) becomePlain() {
	r.position = position{Source: r.Source, Plain: true}
	r.isStream, r.expectsStream, r.inFlight = false, false, nil
}

// recordMissing stores that the source does not exist, so that a later stream is read from its start.
func (r *streamReader) recordMissing(ctx context.Context) error {
	if !r.canBeStream() {
		return nil
	}
	r.restart()
	r.Plain, r.expectsStream = !r.hasPosition(), declaresStream(r.from)
	return r.save(ctx)
}
