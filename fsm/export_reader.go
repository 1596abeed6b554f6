package fsm

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/store"
)

// restorePartBytes is the size at which a restore's commands are split.
const restorePartBytes = 256 << 10

// ErrInvalidExport marks a stream that is not a complete and consistent output of Machine.Export.
var ErrInvalidExport = errors.New("the backup is corrupt")

// ErrNewerExport marks an export that only a later release can read.
var ErrNewerExport = store.ErrNewerFormat

// ExportSummary describes an export.
type ExportSummary struct {
	Index, Term  uint64
	Clock        int64 // Unix ms
	Cluster      string
	FeatureLevel uint16
	Hash         uint64 // the state hash at Index

	Vhosts, Exchanges, Queues, Bindings, Policies, Users, Parameters int
	// Messages and MessageBytes include delayed messages and those that await dead-lettering.
	Messages, MessageBytes uint64
	TrashedMessages        uint64 // not a part of Messages

	MQTTSessions, RetainedMessages int

	Links     int  // shovels and federation upstreams
	LinksHeld bool // a restore holds them even without FinishRestore.HoldLinks

	// Of Queues and Messages, a restore drops these, because their connections do not return.
	ExclusiveQueues   int
	ExclusiveMessages uint64
}

// VerifyExport reads an export to the end and checks every record, every reference and the state
// hash. Its memory use and its errors are those of an ExportReader.
func VerifyExport(r io.Reader) (ExportSummary, error) {
	x, err := OpenExport(r)
	if err != nil {
		return ExportSummary{}, err
	}
	for err == nil {
		_, err = x.Next()
	}
	if err != io.EOF {
		return ExportSummary{}, err
	}
	return x.Summary, nil
}

// ExportReader verifies an export and turns it into the commands that restore it. It holds the
// state without its messages, one batch of messages, and a bit for each message of one queue.
//
// Its errors are those of the underlying reader, or wrap ErrInvalidExport or ErrNewerExport.
type ExportReader struct {
	Summary ExportSummary
	// FileBytes is the disk space that the messages take in message files.
	FileBytes uint64

	source   failureReader
	in       *bufio.Reader
	queues   []store.Queue         // the queues that have not been read to the end
	messages *msgstore.QueueReader // reads queues[0]; nil between two queues
	groups   *msgstore.GroupReader // reads the other queues afterwards

	annotated map[uint64]map[uint64]bool // by queue, the sequences of messages that must still come

	unsent []byte               // the rest of the current manifest or batch
	last   func([]byte) Command // makes the command for the last part of unsent
	err    error
}

// failureReader remembers the first error other than io.EOF, and keeps returning it.
type failureReader struct {
	io.Reader
	err error
}

func (r *failureReader) Read(b []byte) (n int, err error) {
	if r.err != nil {
		return 0, r.err
	}
	if n, err = r.Reader.Read(b); err != io.EOF {
		r.err = err
	}
	return n, err
}

// OpenExport reads and verifies everything in an export but its messages.
func OpenExport(r io.Reader) (*ExportReader, error) {
	x := &ExportReader{source: failureReader{Reader: r}}
	x.in = bufio.NewReaderSize(&x.source, restorePartBytes)
	m, err := store.ReadManifest(x.in)
	if err == nil && len(m.Segments) > 0 {
		err = errors.New("it includes log segments, which only a node of its own cluster can use")
	}
	if err != nil {
		return nil, x.explain(err)
	}
	totals := make(map[uint64]msgstore.Totals, len(m.Queues))
	outline := store.Manifest{State: m.State}
	for n := range m.Queues {
		q := &m.Queues[n]
		totals[q.Number] = msgstore.TotalsOf(q)
		outline.Queues = append(outline.Queues, store.Queue{Number: q.Number, Last: q.Last})
		for _, f := range q.Files {
			x.FileBytes += uint64(f.LiveBytes())
		}
	}
	i, err := verifyImage(m.State, totals, MaxFeatureLevel())
	if err != nil {
		return nil, x.explain(err)
	}
	var encoded bytes.Buffer
	_ = outline.Write(&encoded) // writing to memory cannot fail
	x.groups, x.queues = msgstore.NewGroupReader(x.in, m.Queues, exportLimits)
	x.FileBytes += x.groups.FileBytes
	x.groups.Visit = func(queue, sequence uint64) { delete(x.annotated[queue], sequence) }
	x.Summary, x.annotated = summarize(i, m.Queues), map[uint64]map[uint64]bool{}
	for _, a := range i.annotated.Annotations {
		if x.annotated[a.Queue] == nil {
			x.annotated[a.Queue] = map[uint64]bool{}
		}
		x.annotated[a.Queue][a.Sequence] = true
	}
	x.unsent, x.last = encoded.Bytes(), func(b []byte) Command { return RestoreImage{Bytes: b} }
	return x, nil
}

func summarize(i *image, queues []store.Queue) ExportSummary {
	s := ExportSummary{Index: i.Index, Term: i.Term, Clock: i.Clock + i.v17.RealTime.Offset(i.Clock), Cluster: i.Cluster,
		FeatureLevel: i.v3.FeatureLevel, Hash: i.Hash, Vhosts: len(i.Vhosts), Exchanges: len(i.Exchanges),
		Bindings: len(i.Bindings), Policies: len(i.Policies), Users: len(i.accounts.Users), Parameters: len(i.v5.Parameters),
		MQTTSessions: len(i.mqtt.Sessions), RetainedMessages: len(i.mqtt.Retained),
		Links: i.v5.Parameters.Links(), LinksHeld: i.linkHold.LinksHeld}
	for n, q := range i.Queues {
		if q.Name != "" && !q.Lingers {
			s.Queues++
		}
		if q.Exclusive && !q.Lingers {
			s.ExclusiveQueues, s.ExclusiveMessages = s.ExclusiveQueues+1, s.ExclusiveMessages+queues[n].Count
		}
		s.Messages, s.MessageBytes = s.Messages+queues[n].Count, s.MessageBytes+queues[n].Bytes
	}
	_, trashed := i.trash.image().Counts()
	s.Messages, s.MessageBytes = s.Messages-trashed.Count, s.MessageBytes-min(trashed.Bodies, s.MessageBytes)
	s.TrashedMessages = trashed.Count
	return s
}

// explain returns the error to report for err. A failed read takes precedence, because it also
// makes the stream look truncated.
func (x *ExportReader) explain(err error) error {
	switch {
	case x.source.err != nil:
		return x.source.err
	case errors.Is(err, store.ErrNewerFormat):
		return err
	}
	return fmt.Errorf("%w: %v", ErrInvalidExport, err)
}

// Next returns the next command to apply after BeginRestore, which the caller then owns. It returns
// io.EOF once the export is complete and the underlying reader has returned io.EOF.
func (x *ExportReader) Next() (Command, error) {
	for len(x.unsent) == 0 && x.err == nil {
		x.err = x.readBatch()
	}
	if x.err != nil {
		return nil, x.err
	}
	b := x.unsent
	// A batch ends with the message that fills it. It is split only if that message is large.
	if len(b) > 2*restorePartBytes {
		if x.unsent = b[restorePartBytes:]; len(x.unsent) <= 2*restorePartBytes {
			x.unsent = bytes.Clone(x.unsent) // the last command must not keep the whole message in memory
		}
		return RestorePart{Bytes: b[:restorePartBytes]}, nil
	}
	x.unsent = nil
	return x.last(b), nil
}

// readBatch puts the next messages of one queue, if it has any left, into x.unsent.
func (x *ExportReader) readBatch() (err error) {
	if len(x.queues) == 0 {
		return x.readGroups()
	}
	number := x.queues[0].Number
	if x.messages == nil {
		x.messages = msgstore.NewQueueReader(x.in, &x.queues[0], exportLimits)
	}
	x.last = func(b []byte) Command { return RestoreMessages{Queue: number, Bytes: b} }
	for len(x.unsent) < restorePartBytes && err == nil {
		x.unsent, err = x.messages.Append(x.unsent)
	}
	switch {
	case err == io.EOF:
		maps.DeleteFunc(x.annotated[number], func(sequence uint64, _ bool) bool { return x.messages.Has(sequence) })
		x.queues, x.messages = x.queues[1:], nil
	case err != nil:
		return x.explain(fmt.Errorf("queue %d: %w", number, err))
	}
	return nil
}

// readGroups is readBatch for the queues that share bodies, with which an export ends.
func (x *ExportReader) readGroups() (err error) {
	if x.groups.More() {
		x.last = func(b []byte) Command { return RestoreShared{Bytes: b} }
		if x.unsent, err = x.groups.Next(restorePartBytes); err != nil {
			return x.explain(err)
		}
		return nil
	}
	for number, missing := range x.annotated {
		for sequence := range missing {
			return x.explain(fmt.Errorf("queue %d has no annotated message %d", number, sequence))
		}
	}
	if _, err := x.in.ReadByte(); err != io.EOF {
		return x.explain(errors.New("data follows its last message"))
	}
	return io.EOF
}
