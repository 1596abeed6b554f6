package msgstore

import (
	"bufio"
	"errors"
	"io"

	"github.com/warrenmq/warren/fsm/store"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Check reads a stored snapshot without writing anything, and holds one file's index or one record
// at a time. It returns an error if Restore would fail or leave out messages. corrupt is the first
// corrupt record in a linked file, which Restore does not notice because it reads only indexes.
func Check(files vfs.FS, r io.Reader, checkState func([]byte) error) (corrupt *store.Damage, err error) {
	in := bufio.NewReaderSize(r, 1<<20)
	manifest, err := store.ReadManifest(in)
	if err != nil {
		return nil, err
	}
	if err := checkState(manifest.State); err != nil {
		return nil, err
	}
	source := sourceOf(r)
	if !refersToFiles(source, manifest) {
		return nil, checkRecords(in, manifest)
	}
	for _, q := range manifest.Queues {
		for _, f := range q.Files {
			name, _ := source.Referred(store.FileName(q.Number, f.Number))
			if err := store.CheckIndex(files, name, q.Number, f); err != nil {
				return nil, err
			}
		}
	}
	if err = checkRecords(in, manifest); errors.As(err, &corrupt) {
		return corrupt, nil
	}
	return nil, err
}

// checkRecords returns a *store.Damage for the first record of the stream that cannot be read.
func checkRecords(in *bufio.Reader, manifest *store.Manifest) error {
	var frame []byte
	var offset int64
	for _, q := range manifest.Queues {
		for _, f := range q.Files {
			for end := offset + f.LiveBytes(); offset < end; offset += int64(len(frame)) {
				var err error
				var problem string
				if frame, err = readFrame(in, frame, end-offset, offset); err != nil {
					problem = err.Error()
				} else {
					_, problem = store.DecodeFrame(frame, new(store.Record))
				}
				if problem != "" {
					return &store.Damage{File: streamName, Offset: offset, Queue: q.Number, What: problem}
				}
			}
		}
	}
	return nil
}
