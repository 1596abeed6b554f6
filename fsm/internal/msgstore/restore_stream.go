package msgstore

import (
	"bufio"
	"fmt"
	"io"

	"github.com/warrenmq/warren/fsm/store"
)

// receiveAll rebuilds all queues from the records in the stream.
func (r *Restored) receiveAll(in *bufio.Reader, queues []store.Queue) error {
	for i := range queues {
		q := &queues[i]
		r.needsSnapshot = r.needsSnapshot || r.stored && len(q.Files) > 0
		if err := r.receive(in, q); err != nil {
			if r.sharedWriter != nil {
				r.sharedWriter.Abandon()
			}
			return fmt.Errorf("restore queue %d: %w", q.Number, err)
		}
		if err := r.rollShared(i == len(queues)-1); err != nil {
			return err
		}
	}
	return nil
}

// rollShared finishes the shared file after a queue, if the file is full or the queue is the last.
func (r *Restored) rollShared(last bool) error {
	w := r.sharedWriter
	if w == nil || w.Length() < sharedRollBytes && !last {
		return nil
	}
	r.sharedWriter = nil
	return r.Files.finishShared(w)
}

// recordWriter writes the received records of one queue.
type recordWriter struct {
	restored *Restored
	queue    *queueFiles
	small    bool          // the records form a section of the shared file
	w        *store.Writer // nil until a file has a record of this queue
}

func (w *recordWriter) append(frame []byte, record *store.Record) (e store.Entry, file uint32, err error) {
	r := w.restored
	if w.w != nil && !w.small && w.w.Length() >= r.Files.rollBytes {
		err = w.finish()
	}
	switch {
	case w.w != nil || err != nil:
	case !w.small:
		w.w, err = r.Files.create(w.queue)
	default:
		if r.sharedWriter == nil {
			r.sharedWriter, err = r.Files.createShared()
		}
		w.w = r.sharedWriter
	}
	if err != nil {
		return e, 0, err
	}
	e, err = w.w.AppendFrame(frame, record)
	return e, w.w.Number(), err
}

// finish completes the current file or section, if there is one, and adds it to the queue's files.
func (w *recordWriter) finish() error {
	last := w.w
	switch w.w = nil; {
	case last == nil:
	case w.small:
		w.queue.files.put(last.EndSection())
	default:
		return w.queue.finishFile(last)
	}
	return nil
}

// abandon removes the queue's own unfinished file, if there is one.
func (w *recordWriter) abandon() {
	if w.w != nil && !w.small {
		w.w.Abandon()
	}
}

// receive rebuilds a queue from its records in the stream, writing them to new files or keeping
// them in memory.
func (r *Restored) receive(in *bufio.Reader, q *store.Queue) error {
	b := r.newQueueBuilder(q)
	w := recordWriter{restored: r}
	if r.Files != nil {
		w.queue, w.small = r.Files.forQueue(q.Number), r.shareFiles && r.Files.isSmall(fileList(q.Files).live())
	}
	defer w.abandon()
	var offset int64
	var buf []byte // reused for each record, unless the message stays in memory
	var record store.Record
	for _, f := range q.Files {
		corrupt := 0
		for left := f.LiveBytes(); left > 0; {
			frame, err := readFrame(in, buf, left, offset)
			if err != nil {
				return err
			}
			problem, err := r.bodies.decode(frame, &record)
			if err != nil {
				return err
			}
			at := offset
			left -= int64(len(frame))
			offset += int64(len(frame))
			if problem != "" && r.localRecord != nil {
				if own := r.localRecord(q.Number, frame); own != nil {
					if _, problem = store.DecodeFrame(own, &record); problem == "" {
						frame, r.needsSnapshot = own, true
					}
				}
			}
			if problem != "" {
				// The sender's file is corrupt. If the record's length prefix is intact, only this
				// record is lost. A second failure suggests that the framing is lost, so the rest
				// of the file is skipped.
				r.Corruptions = append(r.Corruptions, &store.Damage{File: streamName, Offset: at, Queue: q.Number, What: problem})
				b.lost = true
				if record.Reference.Segment == 0 { // a corrupt body says nothing about the framing
					corrupt++
				}
				if corrupt > 1 {
					if _, err := io.CopyN(io.Discard, in, left); err != nil {
						return truncatedError(offset, err)
					}
					offset, left = offset+left, 0
				}
				buf = frame
				continue
			}
			r.progress.messages.Add(1)
			r.progress.bytes.Add(uint64(record.Entry().Body))
			if r.Files == nil {
				record.Reference = store.Reference{}
				e := record.Entry()
				if err := b.add(&e, 0, contentOf(&record)); err != nil {
					return err
				}
				buf = nil
				continue
			}
			buf = frame
			e, file, err := w.append(frame, &record)
			if err != nil {
				return err
			}
			if err := b.add(&e, file, nil); err != nil {
				return err
			}
		}
	}
	if err := w.finish(); err != nil {
		return err
	}
	return r.finishQueue(b)
}

// finishFile completes and fsyncs a file, and adds it to the queue's files.
func (q *queueFiles) finishFile(w *store.Writer) error {
	f, err := w.Finish()
	if err == nil {
		q.files.put(f)
	}
	return err
}

// streamName replaces the file name in corruption reports about a snapshot stream.
const streamName = "snapshot stream"

// readFrame reads the next frame, reusing buf if it is large enough. left is the number of bytes of
// the current file that remain in the stream. If the frame claims to be longer, readFrame returns
// all those bytes, which will then fail to decode.
func readFrame(in *bufio.Reader, buf []byte, left, offset int64) ([]byte, error) {
	head, err := in.Peek(int(min(store.FrameHead, left)))
	if err != nil {
		return nil, truncatedError(offset, err)
	}
	size := left
	if left >= store.FrameHead {
		size = min(left, store.FrameLength(head))
	}
	if int64(cap(buf)) < size {
		buf = make([]byte, size)
	}
	frame := buf[:size]
	if _, err := io.ReadFull(in, frame); err != nil {
		return nil, truncatedError(offset, err)
	}
	return frame, nil
}

func truncatedError(offset int64, err error) error {
	return fmt.Errorf("%w: %w", &store.Damage{File: streamName, Offset: offset, What: "stream ends before its last record"}, err)
}
