package msgstore

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/fsm/store"
)

// linkAll restores all queues from the snapshot's files in parallel, longest queue first.
func (r *Restored) linkAll(source FileSource, queues []store.Queue) error {
	if err := r.adoptShared(source, queues); err != nil {
		return err
	}
	order := make([]*store.Queue, len(queues))
	for i := range queues {
		order[i] = &queues[i]
	}
	slices.SortStableFunc(order, func(a, b *store.Queue) int { return cmp.Compare(b.Count, a.Count) })
	var next atomic.Int64
	var workers sync.WaitGroup
	errs := make([]error, runtime.GOMAXPROCS(0))
	for w := range errs {
		workers.Go(func() {
			for at := next.Add(1) - 1; at < int64(len(order)); at = next.Add(1) - 1 {
				if err := r.link(source, order[at]); err != nil {
					errs[w] = fmt.Errorf("restore queue %d: %w", order[at].Number, err)
					next.Store(int64(len(order)))
					return
				}
			}
		})
	}
	workers.Wait()
	slices.SortStableFunc(r.Corruptions, func(a, b *store.Damage) int { return cmp.Compare(a.Queue, b.Queue) })
	return errors.Join(errs...)
}

// adoptShared hard-links the shared files into the new directory. One that is missing is reported,
// and left out of Files.shared.
func (r *Restored) adoptShared(source FileSource, queues []store.Queue) error {
	seen := make(map[uint32]bool)
	for i := range queues {
		_, sections := fileList(queues[i].Files).split()
		for _, f := range sections {
			if seen[f.Number] {
				continue
			}
			seen[f.Number] = true
			r.Files.nextShared = max(r.Files.nextShared, f.Number+1)
			err := r.adoptFile(source, queues[i].Number, f)
			if err == nil {
				r.Files.shared[f.Number], err = r.Files.dir.Size(0, f.Number)
			}
			if err != nil && !r.noteCorruption(err) {
				return err
			}
		}
	}
	return nil
}

// link hard-links a queue's files and rebuilds its messages from their indexes.
func (r *Restored) link(source FileSource, q *store.Queue) error {
	r.mu.Lock()
	queue := r.Files.forQueue(q.Number)
	r.mu.Unlock()
	files, err := r.adopt(source, q, queue)
	if err != nil {
		return err
	}
	b := r.newQueueBuilder(q)
	queue.files = make(fileList, 0, len(files))
	err = r.readIndexes(q.Number, files, func(file store.File, entries []store.Entry) error {
		for i := range entries {
			if err := b.add(&entries[i], file.Number, nil); err != nil {
				return err
			}
		}
		queue.files.put(file)
		r.progress.add(entries)
		return nil
	})
	if err != nil {
		return err
	}
	b.lost = len(queue.files) < len(q.Files)
	return r.finishQueue(b)
}

// adopt hard-links a queue's own files into the new directory, and returns those of its files that
// exist.
func (r *Restored) adopt(source FileSource, q *store.Queue, queue *queueFiles) (present []store.File, err error) {
	queue.next = max(queue.next, q.NextFile)
	for _, f := range q.Files {
		if store.IsShared(f.Number) {
			if _, ok := r.Files.shared[f.Number]; ok {
				present = append(present, f)
			}
			continue
		}
		queue.next = max(queue.next, f.Number+1)
		if err := r.adoptFile(source, q.Number, f); err == nil {
			present = append(present, f)
		} else if !r.noteCorruption(err) {
			return nil, err
		}
	}
	return present, nil
}

func (r *Restored) adoptFile(source FileSource, queue uint64, f store.File) error {
	name := store.FileName(queue, f.Number)
	from, ok := source.Referred(name)
	if !ok {
		return &store.Damage{File: name, Queue: queue, What: "the snapshot does not refer to the file"}
	}
	if err := r.Files.dir.Adopt(queue, f.Number, from); errors.Is(err, fs.ErrNotExist) {
		return &store.Damage{File: from, Queue: queue, What: "the file is missing"}
	} else if err != nil { // for example, a full disk or too many links
		return fmt.Errorf("link message file %s: %w", from, err)
	}
	return nil
}

// noteCorruption reports whether err is a corruption and, if so, records it once per file.
func (r *Restored) noteCorruption(err error) bool {
	var corruption *store.Damage
	if !errors.As(err, &corruption) {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.corruptFiles[corruption.File] {
		r.corruptFiles[corruption.File] = true
		r.Corruptions = append(r.Corruptions, corruption)
	}
	return true
}

// readIndexes calls yield with the index of each file while reading the next index ahead, unless it
// is a small one in a shared file. A corrupt file is skipped, and its messages are lost.
func (r *Restored) readIndexes(queue uint64, files []store.File, yield func(store.File, []store.Entry) error) error {
	type index struct {
		entries []store.Entry
		err     error
	}
	read := func(f store.File) (i index) {
		i.entries, i.err = r.Files.dir.ReadIndex(queue, f)
		return i
	}
	var ahead chan index
	var readers sync.WaitGroup
	defer readers.Wait()
	for at, f := range files {
		var i index
		if ahead == nil {
			i = read(f)
		} else {
			i = <-ahead
		}
		if ahead = nil; at+1 < len(files) && !store.IsShared(files[at+1].Number) {
			next := make(chan index, 1)
			ahead = next
			readers.Go(func() { next <- read(files[at+1]) })
		}
		if r.noteCorruption(i.err) {
			continue
		}
		if i.err != nil {
			return i.err
		}
		if err := yield(f, i.entries); err != nil {
			return err
		}
	}
	return nil
}
