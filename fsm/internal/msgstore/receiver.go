package msgstore

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/warrenmq/warren/fsm/store"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

const (
	// guessFactor is the size of the linked segments that hold a byte of bodies; see worthLinking.
	guessFactor = 2
	// guessMargin is the number of further segments that a guess includes. The newest ones may be
	// sparse.
	guessMargin = 2
	// A guess leaves 1/guessDivisor of the disk space unused.
	guessDivisor = 4
	// indexEntryBytes bounds the size of a record's entry in an index block.
	indexEntryBytes = 55
)

var (
	// ErrCorruptStream marks a corrupt record or body in a received snapshot.
	ErrCorruptStream = errors.New("the received snapshot is corrupt")

	errUnusableBase = errors.New("cannot reuse the stored messages; the next transfer replaces them")
	errMeasured     = errors.New("the transfer has only determined which messages this node lacks")
)

// Transfer is a snapshot that is arriving from another node.
type Transfer struct {
	Stream io.Reader
	Sink   io.Writer // must be a FileSink
	Base   io.Reader // this node's newest snapshot; may be nil
	FS     vfs.FS
	Dir    string // a new directory for the files that Sink links; the caller removes it
	Space  int64  // the bytes that the snapshot may take
	// ShareFiles is RestoreOptions.ShareFiles, but required.
	ShareFiles func(state []byte) bool
}

// Receiver stores another node's snapshot as if this node had taken it: as a manifest and message
// files, which Restore only links. Messages that are in the base stay in its files.
//
// A stream has its linked segments before the records that tell which of them this node needs, so
// the first transfer guesses. If the guess is wrong or does not fit, the transfer fails, and the next
// one uses what it has found out. The zero value is ready for use by one goroutine.
type Receiver struct {
	unneeded    map[store.Segment]bool // not nil once a transfer has read all records
	recordBytes int64                  // the space for the records that this node lacked then
	ignoreBase  bool                   // the base is corrupt, or differs from the sender's messages
	verbatim    bool                   // the stream was corrupt, which only Restore can handle
}

// Receive reads a snapshot into t.Sink. After an error, the sink must be cancelled, and need is the
// space that the next transfer takes, or 0 if that is unknown.
func (r *Receiver) Receive(t Transfer) (need int64, err error) {
	head := &io.LimitedReader{R: t.Stream, N: math.MaxInt64}
	manifest, err := store.ReadManifest(head)
	if err != nil {
		return 0, err
	}
	manifestBytes := math.MaxInt64 - head.N
	verbatimBytes := 2 * (manifestBytes + messageBytes(manifest)) // Restore copies the messages
	if r.verbatim && verbatimBytes <= t.Space {
		if err = manifest.Write(t.Sink); err == nil {
			_, err = io.Copy(t.Sink, t.Stream)
		}
		*r = Receiver{verbatim: err != nil}
		return 0, err
	}
	if r.ignoreBase {
		t.Base = nil
	}
	u, err := newUnpacker(t, manifest, t.Space-manifestBytes)
	if err != nil {
		return 0, err
	}
	defer u.close()
	r.chooseSegments(u)
	if err = u.read(bufio.NewReaderSize(t.Stream, streamBufferBytes)); err == nil && u.measuring {
		return manifestBytes + r.remember(u), errMeasured
	}
	if err == nil {
		err = u.finish(t)
	}
	switch {
	case err == nil:
		*r = Receiver{}
	case errors.Is(err, errUnusableBase):
		*r = Receiver{ignoreBase: true}
	case errors.Is(err, ErrCorruptStream):
		r.verbatim, need = true, verbatimBytes
	}
	return need, err
}

// messageBytes returns the size of the segments and records that follow a manifest in its stream.
func messageBytes(m *store.Manifest) (total int64) {
	for _, s := range m.Segments {
		total += s.Length
	}
	for i := range m.Queues {
		_, bytes := fileList(m.Queues[i].Files).live()
		total += bytes
	}
	return total
}

// chooseSegments decides which segments a transfer stores, or that it only measures.
func (r *Receiver) chooseSegments(u *unpacker) {
	bodies, records := u.estimateMissing()
	wanted, margin := int64(math.MaxInt64), int64(0)
	if r.unneeded != nil {
		records = r.recordBytes
	} else if len(u.base.Queues) > 0 {
		wanted, margin = guessFactor*bodies, u.space/guessDivisor
	}
	further := guessMargin
	for i, s := range slices.Backward(u.manifest.Segments) { // new messages are in the newest
		if wanted <= 0 {
			further--
		}
		if further >= 0 && !r.unneeded[s] {
			u.segments[i].stored = true
			wanted, u.space = wanted-s.Length, u.space-s.Length
		}
	}
	u.measuring = records+margin > u.space
}

// remember keeps what a transfer has measured, and returns the space for the missing messages.
func (r *Receiver) remember(u *unpacker) (need int64) {
	r.unneeded, r.recordBytes = map[store.Segment]bool{}, u.recordBytes
	for i, s := range u.manifest.Segments {
		if u.segments[i].needed {
			need += s.Length
		} else {
			r.unneeded[s] = true
		}
	}
	return need + r.recordBytes
}

// estimateMissing estimates the size of the bodies and of the records that the base lacks.
func (u *unpacker) estimateMissing() (bodies, records int64) {
	for i := range u.manifest.Queues {
		q := &u.manifest.Queues[i]
		own := u.baseQueue(q.Number)
		missing := min(q.Count, q.Last-min(q.Last, own.Last))
		if missing == 0 {
			continue
		}
		share := float64(missing) / float64(q.Count)
		_, bytes := fileList(q.Files).live()
		bodies += max(int64(share*float64(q.Bytes)), int64(q.Bytes)-int64(own.Bytes))
		records += int64(share*float64(bytes)) + int64(missing)*indexEntryBytes
	}
	return bodies, records
}

// blame wraps err in cause if it reports corruption.
func blame(cause, err error) error {
	if _, corrupt := errors.AsType[*store.Damage](err); corrupt {
		return fmt.Errorf("%w: %w", cause, err)
	}
	return err
}
