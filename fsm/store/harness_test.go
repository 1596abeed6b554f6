package store

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

const (
	liveDir      = "data/live"
	committedDir = "data/kept" // hard links to the committed manifest's files
)

// content is the model of a manifest: the size of each live message, by queue and sequence number.
type content map[uint64]map[uint64]int

func (c content) clone() content {
	n := content{}
	for q := range c {
		n[q] = maps.Clone(c[q])
	}
	return n
}

func manifestBytes(m *Manifest) []byte {
	var b bytes.Buffer
	_ = m.Write(&b)
	return b.Bytes()
}

func text(queue, sequence uint64, size int) []byte {
	b := fmt.Appendf(nil, "%d/%d|", queue, sequence)
	return append(b, bytes.Repeat([]byte{byte('a' + sequence%26)}, size)...)
}

// testStore stores messages the way the state machine does: it writes message files, then commits
// them with hard links and a manifest.
type testStore struct {
	files     vfs.FS
	dir       *Dir
	next      uint32 // next file number
	committed map[uint64][]committedFile
}

// committedFile is a queue's message file and the index entries of its live records.
type committedFile struct {
	File
	entries []Entry
	own     bool // whether this process created the file and may therefore append to it
}

// openTestStore simulates a process start. It links the manifest's files into a fresh directory and
// reads their indexes.
func openTestStore(files vfs.FS) (*testStore, error) {
	b := &testStore{files: files, next: 1, committed: map[uint64][]committedFile{}}
	for _, err := range []error{files.RemoveAll(liveDir), files.MkdirAll(committedDir, 0o750), files.SyncDir("data")} {
		if err != nil {
			return nil, err
		}
	}
	var err error
	if b.dir, err = NewDir(files, liveDir); err != nil {
		return nil, err
	}
	f, err := files.OpenFile(path.Join(committedDir, "manifest"), os.O_RDONLY, 0)
	if os.IsNotExist(err) {
		return b, b.removeOrphans()
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	m, err := ReadManifest(f)
	if err != nil {
		return nil, err
	}
	for _, q := range m.Queues {
		b.committed[q.Number] = nil
		for _, f := range q.Files {
			b.next = max(b.next, q.NextFile, f.Number+1)
			if err := b.dir.Adopt(q.Number, f.Number, path.Join(committedDir, FileName(q.Number, f.Number))); err != nil {
				return nil, err
			}
			entries, err := b.dir.ReadIndex(q.Number, f)
			if err != nil {
				return nil, err
			}
			b.committed[q.Number] = append(b.committed[q.Number], committedFile{f, entries, false})
		}
	}
	return b, b.removeOrphans()
}

// removeOrphans removes links left by an unfinished commit, because their names will be reused.
func (b *testStore) removeOrphans() error {
	names, err := b.files.ReadDir(committedDir)
	for _, name := range names {
		counts := name == "manifest"
		for queue, files := range b.committed {
			counts = counts || slices.ContainsFunc(files, func(f committedFile) bool { return FileName(queue, f.Number) == name })
		}
		if !counts && err == nil {
			err = b.files.Remove(path.Join(committedDir, name))
		}
	}
	return err
}

// close simulates a graceful shutdown.
func (b *testStore) close() { b.dir.Close() }

// add appends messages to a queue's newest file, or to a new file if that one cannot be continued.
func (b *testStore) add(queue uint64, size int, retry bool, sequences ...uint64) error {
	files := slices.Clone(b.committed[queue])
	var old committedFile
	var w *Writer
	var err error
	if n := len(files); n > 0 && files[n-1].own && !retry {
		old = files[n-1]
		files = files[:n-1]
		w, err = b.dir.Continue(queue, old.File)
	} else {
		b.next++
		w, err = b.dir.Create(queue, b.next-1)
	}
	if err != nil {
		return err
	}
	entries := slices.Clone(old.entries)
	for _, s := range sequences {
		e, err := w.Append(&Record{Sequence: s, Hash: s * 7, Exchange: "x", RoutingKey: "k", Body: text(queue, s, size)})
		if err != nil {
			w.Abandon()
			return err
		}
		entries = append(entries, e)
	}
	f, err := w.Finish()
	if err != nil {
		return err
	}
	return b.commit(queue, append(files, withLiveEntries(f, entries, true)))
}

// withLiveEntries returns f with Live and Valid computed from entries.
func withLiveEntries(f File, entries []Entry, own bool) committedFile {
	f.Live, f.Valid = nil, uint64(len(entries))
	for _, e := range entries {
		if n := len(f.Live); n > 0 && f.Live[n-1].To == e.Offset {
			f.Live[n-1].To += int64(e.Length)
		} else {
			f.Live = append(f.Live, Extent{e.Offset, e.Offset + int64(e.Length)})
		}
	}
	return committedFile{f, entries, own}
}

// drop deletes messages by rewriting only the manifest, and removes files that become empty.
func (b *testStore) drop(queue uint64, sequences ...uint64) error {
	var files []committedFile
	for _, f := range b.committed[queue] {
		left := slices.DeleteFunc(slices.Clone(f.entries), func(e Entry) bool { return slices.Contains(sequences, e.Sequence) })
		if len(left) > 0 {
			files = append(files, withLiveEntries(f.File, left, f.own))
		}
	}
	return b.commit(queue, files)
}

// compact copies a queue's live messages into one new file.
func (b *testStore) compact(queue uint64) error {
	b.dir.Lease()
	defer b.dir.Release()
	b.next++
	w, err := b.dir.Create(queue, b.next-1)
	if err != nil {
		return err
	}
	var entries []Entry
	for _, f := range b.committed[queue] {
		err := b.dir.Records(queue, f.File, func(frame []byte, r *Record, _ int64) error {
			e, err := w.Gentle().AppendFrame(frame, r)
			entries = append(entries, e)
			return err
		})
		if err != nil {
			w.Abandon()
			return err
		}
	}
	f, err := w.Finish()
	if err != nil {
		return err
	}
	return b.commit(queue, []committedFile{withLiveEntries(f, entries, true)})
}

// commit durably replaces a queue's files in the manifest.
func (b *testStore) commit(queue uint64, files []committedFile) error {
	counts := maps.Clone(b.committed)
	counts[queue] = files
	var m Manifest
	for _, number := range slices.Sorted(maps.Keys(counts)) {
		q := Queue{Number: number, NextFile: b.next}
		for _, f := range counts[number] {
			q.Files = append(q.Files, f.File)
			to := path.Join(committedDir, FileName(number, f.Number))
			if err := b.files.Link(b.dir.Path(number, f.Number), to); err != nil && !os.IsExist(err) {
				return err
			}
		}
		slices.SortFunc(q.Files, func(a, b File) int { return cmp.Compare(a.Number, b.Number) })
		m.Queues = append(m.Queues, q)
	}
	if err := b.writeManifest(manifestBytes(&m)); err != nil {
		return err
	}
	for _, f := range b.committed[queue] {
		if !slices.ContainsFunc(files, func(n committedFile) bool { return n.Number == f.Number }) {
			b.dir.Remove(queue, f.Number)
			_ = b.files.Remove(path.Join(committedDir, FileName(queue, f.Number))) // a failure only wastes space
		}
	}
	b.committed = counts
	return nil
}

func (b *testStore) writeManifest(data []byte) error {
	name := path.Join(committedDir, "manifest")
	f, err := b.files.OpenFile(name+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	if closed := f.Close(); err == nil {
		err = closed
	}
	if err == nil { // the links must be durable before the manifest that refers to them
		err = b.files.SyncDir(committedDir)
	}
	if err == nil {
		err = b.files.Rename(name+".new", name)
	}
	if err == nil {
		err = b.files.SyncDir(committedDir)
	}
	return err
}

// content reads every message through ReadIndex, Read and Records, and checks that they agree.
func (b *testStore) content() (content, error) {
	c := content{}
	for queue, files := range b.committed {
		c[queue] = map[uint64]int{}
		for _, f := range files {
			indexed, err := b.dir.ReadIndex(queue, f.File)
			if err != nil {
				return nil, err
			}
			if !slices.Equal(indexed, f.entries) {
				return nil, fmt.Errorf("queue %d: got index %v, want %v", queue, indexed, f.entries)
			}
			for _, e := range f.entries {
				frame, err := b.dir.Read(queue, f.Number, e.Offset, e.Offset+int64(e.Length))
				if err != nil {
					return nil, err
				}
				var r Record
				if err := b.dir.Decode(frame, queue, f.Number, e.Offset, e.Sequence, &r); err != nil {
					return nil, err
				}
				size := len(r.Body) - len(text(queue, e.Sequence, 0))
				if size < 0 || !bytes.Equal(r.Body, text(queue, e.Sequence, size)) {
					return nil, fmt.Errorf("%w: %q", errWrongMessage, r.Body)
				}
				c[queue][e.Sequence] = size
			}
			n := 0
			err = b.dir.Records(queue, f.File, func(_ []byte, r *Record, at int64) error {
				if n >= len(f.entries) || f.entries[n].Sequence != r.Sequence || f.entries[n].Offset != at {
					return fmt.Errorf("%w: message %d at %d", errWrongMessage, r.Sequence, at)
				}
				n++
				return nil
			})
			if err == nil && n != len(f.entries) {
				err = io.ErrUnexpectedEOF
			}
			if err != nil {
				return nil, err
			}
		}
	}
	return c, nil
}
