package msgstore

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/fsm/store"
)

// fileList lists a queue's files in ascending order of number, so its own files precede its
// sections of shared files. Most queues have one, for which a map would take ten times the memory.
type fileList []store.File

// search returns the position of a file, or the position where it would be inserted.
func (l fileList) search(number uint32) (int, bool) {
	return slices.BinarySearchFunc(l, number, func(f store.File, n uint32) int { return cmp.Compare(f.Number, n) })
}

func (l fileList) get(number uint32) (store.File, bool) {
	if at, ok := l.search(number); ok {
		return l[at], true
	}
	return store.File{}, false
}

// put adds a file, or replaces the one with the same number.
func (l *fileList) put(f store.File) {
	if at, ok := l.search(f.Number); ok {
		(*l)[at] = f
	} else {
		*l = slices.Insert(*l, at, f)
	}
}

func (l *fileList) remove(number uint32) {
	if at, ok := l.search(number); ok {
		*l = slices.Delete(*l, at, at+1)
	}
}

// split returns the queue's own files and its sections of shared files.
func (l fileList) split() (own, sections fileList) {
	at, _ := l.search(store.FirstShared)
	return l[:at], l[at:]
}

// live returns the number of live records in the files, and their total size in bytes.
func (l fileList) live() (records uint64, bytes int64) {
	for i := range l {
		records, bytes = records+l[i].Valid, bytes+l[i].LiveBytes()
	}
	return records, bytes
}
