package msgstore

import "unsafe"

// Share estimates the sizes of n of the live messages, as if all had the same size.
func (q *Queue) Share(n uint64) Sizes {
	if n >= q.count {
		return q.sizes()
	}
	share := float64(n) / float64(q.count)
	return Sizes{n, uint64(float64(q.bytes) * share), uint64(float64(q.stored) * share)}
}

// TrashMemory estimates the index that Batch.Memory would report for n of the live messages.
func (q *Queue) TrashMemory(n uint64) uint64 {
	chunks := min(uint64(len(q.chunks)), n)
	index := min(q.index, chunks*chunkBytes+min(n*packedSlotBytes, minTrashPageBytes))
	return index + chunks*uint64(unsafe.Sizeof(levelPage{}))
}

// ExcessRetained estimates how many messages a stream would lose to a size limit with the given
// KeepSegment, as if all had the same size.
func (q *Queue) ExcessRetained(bytes, segment uint64) uint64 {
	stored := q.stored
	if segment > 0 {
		stored -= extraRecordBytes * q.count
	}
	if stored <= bytes+segment {
		return 0
	}
	return q.count - max(uint64(float64(q.count)*float64(bytes+segment)/float64(stored)), 1)
}
