package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/pieces"
	"github.com/warrenmq/warren/fsm/store"
)

const oldestImageVersion = 2

// pieces encodes the image, without copying uploads and large arguments.
func (i *image) pieces() [][]byte {
	b := i.newWriter()
	for _, u := range i.Uploads {
		b.Share(u.Parts...)
	}
	b.Share(i.restore.Parts...)
	b.Share(i.restore.Image)
	if err := i.eachSection(i.Version, newImageEncoder(b).Encode); err != nil {
		panic(fmt.Sprintf("encode state: %v", err)) // encoding plain values to memory cannot fail
	}
	return b.Finish()
}

// eachSection calls code, which encodes or decodes, for each section of the given version.
func (i *image) eachSection(version uint16, code func(section any) error) error {
	for _, s := range i.list() {
		if imageVersion(s.level) <= version {
			if err := code(s.section); err != nil {
				return err
			}
		}
	}
	return nil
}

// newImageEncoder returns an encoder that writes each struct as an array of its exported fields.
func newImageEncoder(w io.Writer) *msgpack.Encoder {
	e := msgpack.NewEncoder(w)
	e.UseCompactInts(true)
	e.UseArrayEncodedStructs(true)
	return e
}

// refuseNewerImage returns an error if the encoded state has a version that is too new to read.
func refuseNewerImage(b []byte) error {
	newest := imageVersion(feature.Max)
	if version, err := readImageVersion(b); err == nil && version > uint64(newest) {
		return fmt.Errorf("snapshot image version is %d, this release reads up to %d: %w",
			version, newest, store.ErrNewerFormat)
	}
	return nil
}

// allowsSharedFiles reports whether the encoded state has reached feature.SharedFiles.
func allowsSharedFiles(b []byte) bool {
	version, err := readImageVersion(b)
	return err == nil && version >= uint64(imageVersion(feature.SharedFiles))
}

// decodeImage is the inverse of pieces, for an image that refuseNewerImage has accepted.
func decodeImage(b []byte) (*image, error) {
	version, err := readImageVersion(b)
	switch {
	case err != nil:
		return nil, fmt.Errorf("decode state: %w", err)
	case version < oldestImageVersion:
		return nil, fmt.Errorf("snapshot image version %d predates the first release", version)
	}
	i := new(image)
	if err := i.eachSection(uint16(version), msgpack.NewDecoder(bytes.NewReader(b)).Decode); err != nil {
		return nil, fmt.Errorf("decode state: %w", err)
	}
	if i.v3.FeatureLevel > MaxFeatureLevel() {
		return nil, unsupportedLevel(i.v3.FeatureLevel)
	}
	return i, nil
}

func readImageVersion(b []byte) (uint64, error) {
	d := msgpack.NewDecoder(bytes.NewReader(b))
	if _, err := d.DecodeArrayLen(); err != nil {
		return 0, err
	}
	return d.DecodeUint64()
}

// Queues and bindings can number in the hundreds of thousands. queueImages and bindingImages encode
// to the same bytes as plain slices, without reflection.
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
	for at := range i.annotated.Annotations {
		add(annotationImageBytes, i.annotated.Annotations[at].Fields)
	}
	for _, m := range i.mqtt.Sessions {
		add(queueImageBytes+len(m.Client)+len(m.Will.Topic)+len(m.Will.Properties)+bindingImageBytes*len(m.Subscriptions), m.Will.Body)
	}
	for _, m := range i.mqtt.Retained {
		add(queueImageBytes+len(m.Topic)+len(m.Properties), m.Body)
	}
	w.Grow(n)
	return w
}
