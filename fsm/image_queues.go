package fsm

import (
	"errors"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/warrenmq/warren/fsm/internal/base/pieces"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/tables/marks"
	"github.com/warrenmq/warren/fsm/internal/tables/mqttsession"
)

// This file keeps the cost of a snapshot low for the two kinds of object that can number in the
// hundreds of thousands.

// queueView is a queue at one point in time. Only the mutable fields are copied while Apply waits.
type queueView struct {
	fixed                               *queue // only the fields that fixedDigest covers may be read
	mark, redeliveryMark, pendingClaims uint64
	unusedSince                         int64
	hadConsumer, inUse, draining        bool
	arrivals                            msgstore.Arrivals
	marks                               *marks.Set
	mqtt                                *mqttsession.Queue
}

func (q *queue) view() queueView {
	return queueView{fixed: q, mark: q.mark, redeliveryMark: q.redeliveryMark, pendingClaims: q.pendingClaims,
		unusedSince: q.unusedSince, hadConsumer: q.hadConsumer, inUse: q.inUse, draining: q.draining,
		arrivals: q.messages.Arrivals(), marks: q.marks, mqtt: q.mqtt.Clone()}
}

func (v *queueView) image() queueImage {
	q := v.fixed
	return queueImage{Number: q.number, Vhost: q.vhost.number, Name: q.name, Durable: q.durable,
		Exclusive: q.exclusive, AutoDelete: q.autoDelete, Arguments: q.arguments,
		OwnerTerm: q.owner.Term, OwnerNumber: q.owner.Number,
		Mark: v.mark, Suspicion: v.redeliveryMark, HadConsumer: v.hadConsumer, InUse: v.inUse,
		UnusedSince: v.unusedSince, Awaited: v.pendingClaims, Arrivals: v.arrivals.Encode(), Lingers: v.draining}
}

// queueImages and bindingImages encode to the same bytes as plain slices, without reflection.
type (
	queueImages   []queueImage
	bindingImages []bindingImage
)

// Typical encoded sizes without names, keys and arguments, in bytes.
const (
	exchangeImageBytes   = 32
	queueImageBytes      = 48
	bindingImageBytes    = 16
	annotationImageBytes = 16
)

// EncodeMsgpack implements msgpack.CustomEncoder.
func (all queueImages) EncodeMsgpack(e *msgpack.Encoder) error {
	return encodeEach(e, all, func(q *queueImage) error {
		return errors.Join(e.EncodeArrayLen(17), e.EncodeUint(q.Number), e.EncodeUint(q.Vhost), e.EncodeString(q.Name),
			e.EncodeBool(q.Durable), e.EncodeBool(q.Exclusive), e.EncodeBool(q.AutoDelete), e.EncodeBytes(q.Arguments),
			e.EncodeUint(q.OwnerTerm), e.EncodeUint(q.OwnerNumber), e.EncodeUint(q.Mark), e.EncodeUint(q.Suspicion),
			e.EncodeBool(q.HadConsumer), e.EncodeBool(q.InUse), e.EncodeInt(q.UnusedSince), e.EncodeUint(q.Awaited),
			e.EncodeBytes(q.Arrivals), e.EncodeBool(q.Lingers))
	})
}

// EncodeMsgpack implements msgpack.CustomEncoder.
func (all bindingImages) EncodeMsgpack(e *msgpack.Encoder) error {
	return encodeEach(e, all, func(b *bindingImage) error {
		return errors.Join(e.EncodeArrayLen(4), e.EncodeUint(b.Source), e.EncodeUint(b.Destination),
			e.EncodeString(b.Key), e.EncodeBytes(b.Arguments))
	})
}

func encodeEach[T any](e *msgpack.Encoder, all []T, encode func(*T) error) error {
	if all == nil {
		return e.EncodeNil()
	}
	err := e.EncodeArrayLen(len(all))
	for i := 0; i < len(all) && err == nil; i++ {
		err = encode(&all[i])
	}
	return err
}

// newWriter returns a writer that refers to the large arguments of the image's exchanges, queues and
// bindings and to its large annotations, and has capacity for the rest of them.
func (i *image) newWriter() *pieces.Writer {
	w, n := pieces.NewWriter(), 0
	add := func(bytes int, arguments []byte) {
		w.Share(arguments)
		n += bytes + pieces.Copied(arguments)
	}
	for at := range i.Exchanges {
		add(exchangeImageBytes+len(i.Exchanges[at].Name), i.Exchanges[at].Arguments)
	}
	for at := range i.Queues {
		q := &i.Queues[at]
		add(queueImageBytes+len(q.Name)+len(q.Arrivals), q.Arguments)
	}
	for at := range i.Bindings {
		add(bindingImageBytes+len(i.Bindings[at].Key), i.Bindings[at].Arguments)
	}
	for at := range i.v14.Annotations {
		add(annotationImageBytes, i.v14.Annotations[at].Fields)
	}
	for _, m := range i.v15.Sessions {
		add(queueImageBytes+len(m.Client)+len(m.Will.Topic)+len(m.Will.Properties)+bindingImageBytes*len(m.Subscriptions), m.Will.Body)
	}
	for _, m := range i.v15.Retained {
		add(queueImageBytes+len(m.Topic)+len(m.Properties), m.Body)
	}
	w.Grow(n)
	return w
}
