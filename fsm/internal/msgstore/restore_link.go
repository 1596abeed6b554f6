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

// link hard-links a queue's files and rebuilds its messages from their indexes.
func (r *Restored) link(source FileSource, q *store.Queue) error {
	files, err := r.adopt(source, q)
	if err != nil {
		return err
	}
	b := r.newQueueBuilder(q)
	err = r.readIndexes(q.Number, files, func(file uint32, entries []store.Entry) error {
		for i := range entries {
			if err := b.add(&entries[i], file, nil); err != nil {
				return err
			}
		}
		r.progress.add(entries)
		return nil
	})
	if err != nil {
		return err
	}
	return r.finishQueue(b)
}

// adopt hard-links a queue's files into the new directory and returns those that exist.
func (r *Restored) adopt(source FileSource, q *store.Queue) (present []store.File, err error) {
	r.mu.Lock()
	queue := r.Files.forQueue(q.Number)
	r.mu.Unlock()
	queue.next = q.NextFile
	for _, f := range q.Files {
		queue.next = max(queue.next, f.Number+1)
		if err := r.adoptFile(source, q.Number, f); r.noteCorruption(err) {
			continue
		} else if err != nil {
			return nil, err
		}
		queue.files[f.Number] = f
		present = append(present, f)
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
	var damage *store.Damage
	if !errors.As(err, &damage) {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.ContainsFunc(r.Corruptions, func(d *store.Damage) bool { return d.File == damage.File }) {
		r.Corruptions = append(r.Corruptions, damage)
	}
	return true
}

// readIndexes calls yield with the index of each file while reading the next index ahead. A corrupt
// file is removed from the queue, and its messages are lost.
func (r *Restored) readIndexes(queue uint64, files []store.File, yield func(file uint32, entries []store.Entry) error) error {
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
		if ahead = nil; at+1 < len(files) {
			next := make(chan index, 1)
			ahead = next
			readers.Go(func() { next <- read(files[at+1]) })
		}
		if r.noteCorruption(i.err) {
			r.mu.Lock()
			delete(r.Files.forQueue(queue).files, f.Number)
			r.mu.Unlock()
			continue
		}
		if i.err != nil {
			return i.err
		}
		if err := yield(f.Number, i.entries); err != nil {
			return err
		}
	}
	return nil
}
