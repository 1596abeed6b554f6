package msgstore

import (
	"unsafe"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
)

// Batch is a set of one queue's trashed messages. Batches share no message. The zero value is empty.
// Changing a batch changes its queue's Digest and MemoryUsage.
type Batch struct {
	trash   *Queue
	members level
	sizes   Sizes
	sum     uint64 // of the pages' digests
}

func (p *levelPage) digest() (h uint64) {
	if p.set == (slotSet{}) {
		return 0
	}
	h = digest.Mix(digest.SeedTrash, p.chunk)
	for _, word := range p.set {
		h = digest.Mix(h, word)
	}
	return h
}

func (b *Batch) add(trash *Queue, pages []levelPage, sizes Sizes) {
	b.trash, b.sizes = trash, b.sizes.Plus(sizes)
	if b.members.count == 0 {
		b.members = level{count: sizes.Count, pages: pages}
		for i := range pages {
			b.sum += pages[i].digest()
		}
		return
	}
	for _, p := range pages {
		b.sum -= b.digestOf(p.chunk)
		for i := p.set.from(0); i >= 0; i = p.set.from(i + 1) {
			b.members.add(p.chunk, i)
		}
		b.sum += b.digestOf(p.chunk)
	}
}

func (b *Batch) digestOf(chunk uint64) uint64 {
	if at, found := b.members.find(chunk); found {
		return b.members.pages[at].digest()
	}
	return 0
}

// Sizes returns the number and the size of the messages.
func (b *Batch) Sizes() Sizes { return b.sizes }

// Digest is a hash of the messages' sequences, and 0 for an empty batch.
func (b *Batch) Digest() uint64 { return b.sum }

// Next returns the lowest sequence in the batch that is at least from.
func (b *Batch) Next(from uint64) (uint64, bool) { return b.members.next(from) }

// Has reports whether a message is in the batch.
func (b *Batch) Has(sequence uint64) bool {
	next, ok := b.Next(sequence)
	return ok && next == sequence
}

// BodySize returns the body size of a message in the batch.
func (b *Batch) BodySize(sequence uint64) int { return b.trash.BodySize(sequence) }

// Due returns the due time of a message in a batch from a delay queue.
func (b *Batch) Due(sequence uint64) int64 {
	at, _ := b.trash.ExpiryOf(sequence)
	return at
}

// List is like Queue.ListStored. Message.Expires comes only from a message's own TTL or due time.
func (b *Batch) List(from, to uint64, count, bytes int) (out []Message, next uint64, loads []PendingRead) {
	find := func(from uint64) (uint64, bool) {
		sequence, ok := b.Next(from)
		return sequence, ok && sequence <= to
	}
	out, next, loads = b.trash.listBy(find, from, count, bytes, nil)
	if next, ok := find(next); ok {
		return out, next, loads
	}
	return out, 0, loads
}

// Skip is like Queue.SkipStored.
func (b *Batch) Skip(from, n uint64) (next, skipped uint64) {
	next = max(from, 1)
	at, _ := b.members.find((next - 1) / chunkSlots)
	for _, p := range b.members.pages[at:] {
		first := p.chunk*chunkSlots + 1
		if count := uint64(p.set.count()); next <= first && skipped+count <= n {
			next, skipped = first+chunkSlots, skipped+count
			continue
		}
		for i := p.set.from(int(next - min(next, first))); i >= 0; i = p.set.from(i + 1) {
			if skipped == n {
				return next, skipped
			}
			next, skipped = first+uint64(i)+1, skipped+1
		}
	}
	return next, skipped
}

// Remove removes a message. It returns false if the message is not in the batch.
func (b *Batch) Remove(sequence uint64) bool {
	if !b.Has(sequence) {
		return false
	}
	chunk, before := (sequence-1)/chunkSlots, b.trash.sizes()
	b.trash.Remove(sequence)
	b.sum -= b.digestOf(chunk)
	b.members.remove(chunk, int((sequence-1)%chunkSlots))
	b.sum += b.digestOf(chunk)
	b.sizes = b.sizes.Minus(before.Minus(b.trash.sizes()))
	return true
}

// Clear removes all messages.
func (b *Batch) Clear() {
	if b.sizes.Count > 0 {
		b.trash.removePages(b.members.pages)
	}
	*b = Batch{}
}

// packedSlotBytes is the typical size of a slot in a packed chunk.
const packedSlotBytes = 10

// Memory estimates the heap that the batch uses once a snapshot has written its messages and paged its
// index, and the contents that it uses until then.
func (b *Batch) Memory() (index, contents uint64) {
	t := b.trash
	if b.sizes.Count == 0 {
		return 0, 0
	}
	if index = t.index; t.unwritten > 0 || t.unpaged && t.count*packedSlotBytes >= minTrashPageBytes {
		index = min(index, uint64(len(t.chunks))*chunkBytes+min(t.count*packedSlotBytes, minTrashPageBytes))
	}
	share := float64(b.sizes.Count) / float64(t.count)
	pages := uint64(cap(b.members.pages)) * uint64(unsafe.Sizeof(levelPage{}))
	return uint64(float64(index)*share) + pages, uint64(float64(t.memory) * share)
}

// BatchImage is the sequences of a batch, ascending by chunk, as a snapshot stores them.
type BatchImage []ChunkImage

// ChunkImage is a chunk's number, followed by a bit for each position that is not in the batch. A full
// chunk thus encodes to a few bytes.
type ChunkImage [1 + len(slotSet{})]uint64

func (c *ChunkImage) page() levelPage {
	return levelPage{c[0], slotSet{^c[1], ^c[2], ^c[3], ^c[4]}}
}

// Image returns a copy of the batch's sequences.
func (b *Batch) Image() BatchImage {
	image := make(BatchImage, len(b.members.pages))
	for i, p := range b.members.pages {
		image[i] = ChunkImage{p.chunk, ^p.set[0], ^p.set[1], ^p.set[2], ^p.set[3]}
	}
	return image
}

// Totals returns the number of messages and the Digest of the batch that the image describes.
func (image BatchImage) Totals() (count, digest uint64) {
	for i := range image {
		p := image[i].page()
		count, digest = count+uint64(p.set.count()), digest+p.digest()
	}
	return count, digest
}

// livePages returns the live messages of an image, which may have any contents.
func (q *Queue) livePages(image BatchImage) []levelPage {
	pages := make([]levelPage, 0, len(image))
	for i := range image {
		p := image[i].page()
		where, ok := q.find(p.chunk)
		if !ok || len(pages) > 0 && pages[len(pages)-1].chunk >= p.chunk {
			continue
		}
		if p.set = p.set.and(q.chunks[where].live); p.set != (slotSet{}) {
			pages = append(pages, p)
		}
	}
	return pages
}

// RestoreBatch moves the live messages that an image names to the empty batch b.
func (q *Queue) RestoreBatch(b *Batch, image BatchImage) {
	pages := q.livePages(image)
	q.trashPages(b, pages, func() { q.removePages(pages) })
}

// HasBatches reports whether RestoreBatch would find all messages of the images, one after another.
func (q *Queue) HasBatches(images []BatchImage) bool {
	taken := map[uint64]slotSet{}
	for _, image := range images {
		missing, _ := image.Totals()
		for _, p := range q.livePages(image) {
			fresh := p.set.without(taken[p.chunk])
			missing, taken[p.chunk] = missing-uint64(fresh.count()), fresh.or(taken[p.chunk])
		}
		if missing > 0 {
			return false
		}
	}
	return true
}
