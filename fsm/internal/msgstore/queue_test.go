package msgstore

import (
	"cmp"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/store"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// modelMessages is a reference implementation of Queue using plain slices and maps.
type modelMessages struct {
	last      uint64
	live      []uint64
	dying     []uint64
	counts    map[uint64]uint32
	reason    map[uint64]uint8
	expiry    map[uint64]int64
	hashes    map[uint64]uint64
	bytes     map[uint64]int
	locations map[uint64]location // file locations of the messages that have been written
	codes     map[uint64]uint8    // level codes of the messages with a non-default priority
	clock     int64
	arrived   map[uint64]int64 // arrival time stored with the message, or 0
	exact     map[uint64]int64 // exact arrival time
}

func (m *modelMessages) remove(s uint64) bool {
	i, ok := slices.BinarySearch(m.live, s)
	if ok {
		m.live = slices.Delete(m.live, i, i+1)
	}
	return ok
}

func (m *modelMessages) state(s uint64) uint32 {
	if slices.Contains(m.dying, s) {
		return m.counts[s] | slotDying | uint32(m.reason[s])<<slotReason | uint32(m.codes[s])<<slotPriority
	}
	return m.counts[s] | uint32(m.codes[s])<<slotPriority
}

func (m *modelMessages) check(t *rapid.T, q *messagesView) {
	var bytes, sum, at uint64
	for _, s := range slices.Concat(m.live, m.dying) {
		bytes += uint64(m.bytes[s])
		times := m.expiry[s]
		if m.arrived[s] != 0 {
			times = int64(digest.Mix(uint64(m.arrived[s]), uint64(times)))
		}
		sum += contribution(m.hashes[s], s, m.state(s), times)
	}
	if q.count != uint64(len(m.live)+len(m.dying)) || q.bytes != bytes || q.sum != sum || q.last != m.last {
		t.Fatalf("got %d messages, %d bytes, sum %x, last %d; want %d, %d, %x, %d",
			q.count, q.bytes, q.sum, q.last, len(m.live)+len(m.dying), bytes, sum, m.last)
	}
	var live, dead []uint64
	for _, c := range q.chunks {
		count, unwritten, counted, held := 0, 0, 0, 0
		var cache SlotCache
		slots := cache.slots(c)
		for i := range slots {
			s := &slots[i]
			if !c.contains(i) {
				if *s != (slot{}) {
					t.Fatalf("the slot of removed message %d is not zero", c.first()+uint64(i))
				}
				continue
			}
			count++
			if s.file == 0 {
				unwritten++
			}
			if s.changed() {
				counted++
			}
			if s.content != nil {
				held++
			}
		}
		if c.count != count || c.unwritten != unwritten || c.changed != counted || c.cached != held {
			t.Fatalf("chunk %d counts %d messages, %d unwritten, %d changed, %d cached; want %d, %d, %d, %d", c.index, c.count, c.unwritten, c.changed, c.cached,
				count, unwritten, counted, held)
		}
		for i := c.dying.from(0); i >= 0; i = c.dying.from(i + 1) {
			dead = append(dead, c.first()+uint64(i))
		}
		for i := c.from(0); i >= 0 && i < chunkSlots; {
			at = c.first() + uint64(i)
			s := &slots[i]
			if s.deliveries() != m.counts[at] || s.hash != m.hashes[at] || int(s.body) != m.bytes[at] {
				t.Fatalf("message %d: count %d hash %x body %d", at, s.deliveries(), s.hash, s.body)
			}
			p, written := m.locations[at]
			if want := (location{sequence: at, offset: int64(s.offset), length: s.length, file: s.file, from: p.from}); written && want != p || !written && s.content == nil {
				t.Fatalf("message %d is at %+v, want %+v (written: %v)", at, want, p, written)
			}
			live = append(live, at)
			if i+1 == chunkSlots {
				break
			}
			i = c.from(i + 1)
		}
	}
	if !slices.Equal(dead, m.dying) {
		t.Fatalf("dying = %v, want %v", dead, m.dying)
	}
	if !slices.Equal(live, m.live) {
		t.Fatalf("live = %v, want %v", live, m.live)
	}
}

// checkDyingWithout checks that ListDying starts at sequence number from and omits the messages
// that it is told to exclude.
func (m *modelMessages) checkDyingWithout(t *rapid.T, q *Queue, from uint64) {
	var without SequenceSet
	for _, s := range m.dying {
		without.Add(s)
	}
	var want, got []uint64
	for _, s := range m.dying {
		if s%7 < from%7 {
			without.Remove(s)
			if s >= from {
				want = append(want, s)
			}
		}
	}
	list, _ := q.ListDying(from, without, 1<<20, 1<<30)
	for i := range list {
		got = append(got, list[i].Sequence)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("dying from %d with %d excluded = %v, want %v", from, without.Len(), got, want)
	}
}

func (m *modelMessages) clone() *modelMessages {
	c := *m
	c.live, c.dying = slices.Clone(m.live), slices.Clone(m.dying)
	c.counts = make(map[uint64]uint32)
	maps.Copy(c.counts, m.counts)
	c.locations = maps.Clone(m.locations)
	return &c
}

// TestQueueMatchesModel applies the same random operations to a Queue and its model, and checks
// that earlier views never change.
func TestQueueMatchesModel(t *testing.T) {
	type kept struct {
		model *modelMessages
		view  *messagesView
	}
	rapid.Check(t, func(t *rapid.T) {
		var q Queue
		model := &modelMessages{clock: 1, arrived: map[uint64]int64{}, exact: map[uint64]int64{}, reason: map[uint64]uint8{}, expiry: map[uint64]int64{}, codes: map[uint64]uint8{}, counts: map[uint64]uint32{}, hashes: map[uint64]uint64{}, bytes: map[uint64]int{}, locations: map[uint64]location{}}
		var views []kept
		paging := newPager(Options{Files: vfs.NewMem(), Dir: "/", PageBytes: rapid.SampledFrom([]int{1, 3000, 10_000}).Draw(t, "page bytes")})
		sequence := rapid.Custom(func(t *rapid.T) uint64 { return rapid.Uint64Range(0, model.last+3).Draw(t, "sequence") })
		t.Repeat(map[string]func(*rapid.T){
			"append": func(t *rapid.T) {
				model.clock += rapid.SampledFrom([]int64{0, 1, 300, 900, 5000}).Draw(t, "clock")
				step := rapid.SampledFrom([]int64{0, 0, 1, 70}).Draw(t, "step")
				for range rapid.IntRange(1, 300).Draw(t, "n") {
					c := &Content{Hash: model.last * 77, Body: make([]byte, model.last%5)}
					model.last++
					expires := drawnExpiry(t)
					model.expiry[model.last] = expires
					if rapid.IntRange(0, 3).Draw(t, "leveled") == 0 {
						model.codes[model.last] = rapid.SampledFrom([]uint8{1, 2, 5, 255}).Draw(t, "code")
					}
					model.clock += step
					arrived := q.noteArrival(model.clock)
					model.arrived[model.last], model.exact[model.last] = arrived, model.clock
					if got := q.appendIn(model.codes[model.last], c, arrived, expires); got != model.last {
						t.Fatalf("sequence %d, want %d", got, model.last)
					}
					model.live = append(model.live, model.last)
					model.hashes[model.last], model.bytes[model.last] = c.Hash, len(c.Body)
				}
			},
			"remove": func(t *rapid.T) {
				s := sequence.Draw(t, "s")
				if got, want := q.Remove(s), model.remove(s); got != want {
					t.Fatalf("remove %d: %v, want %v", s, got, want)
				}
			},
			"removeRuns": func(t *rapid.T) {
				from := sequence.Draw(t, "s")
				run := Run{from, from + rapid.Uint64Range(0, 600).Draw(t, "width")}
				var want uint64
				for s := run.From; s <= run.To; s++ {
					if model.remove(s) {
						want++
					}
				}
				if n := q.CountLive([]Run{run}); n != want {
					t.Fatalf("live in %v: %d, want %d", run, n, want)
				}
				if n := q.RemoveRuns([]Run{run}); n != want {
					t.Fatalf("removed in %v: %d, want %d", run, n, want)
				}
			},
			"removeExcept": func(t *rapid.T) {
				from := sequence.Draw(t, "s")
				held := Run{from, from + rapid.Uint64Range(0, 600).Draw(t, "width")}
				runs := []Run{held}
				if second := rapid.Uint64Range(0, 600).Draw(t, "second"); second > 0 {
					runs = append(runs, Run{held.To + second, held.To + 2*second})
				}
				before := len(model.live)
				model.live = slices.DeleteFunc(model.live, func(s uint64) bool { return !inRuns(runs, s) })
				if n := q.RemoveExcept(runs); n != uint64(before-len(model.live)) {
					t.Fatalf("removed %d, want %d", n, before-len(model.live))
				}
			},
			"removeMany": func(t *rapid.T) {
				var runs []Run
				for at := sequence.Draw(t, "s"); at <= model.last && len(runs) < 20; {
					runs = append(runs, Run{at, at + rapid.SampledFrom([]uint64{0, 0, 1, 63, 64, 255, 300}).Draw(t, "width")})
					at = runs[len(runs)-1].To + rapid.SampledFrom([]uint64{1, 2, 2, 64, 700}).Draw(t, "gap")
				}
				others := rapid.Bool().Draw(t, "others")
				before := len(model.live)
				model.live = slices.DeleteFunc(model.live, func(s uint64) bool { return inRuns(runs, s) != others })
				if n := q.removeMany(runs, others); n != uint64(before-len(model.live)) {
					t.Fatalf("removed %d, want %d", n, before-len(model.live))
				}
			},
			"written": func(t *rapid.T) { // simulates writing messages, mostly back to back in one file
				keep, from := rapid.Bool().Draw(t, "keep"), sequence.Draw(t, "s")
				p := location{offset: int64(rapid.IntRange(32, 1<<40).Draw(t, "offset")), file: rapid.Uint32Range(1, 3).Draw(t, "file")}
				for _, s := range model.live[min(int(from), len(model.live)):] {
					if _, is := model.locations[s]; is || rapid.IntRange(0, 500).Draw(t, "stop") == 0 {
						break
					}
					p.sequence, p.length = s, uint32(100+model.bytes[s])
					model.locations[s] = p
					var copied *Content
					if keep {
						copied = &Content{Hash: model.hashes[s], Body: make([]byte, model.bytes[s])}
					}
					q.setLocation(p, copied)
					p.offset += int64(p.length)
					if s%91 == 0 {
						p.offset += 7
					}
				}
			},
			"moved": func(t *rapid.T) {
				for s, p := range model.locations {
					if s%5 == 0 && slices.Contains(model.live, s) {
						to := location{sequence: s, offset: p.offset + 1, length: p.length, file: 9, from: p.file}
						q.setLocation(to, nil)
						model.locations[s] = to
					}
				}
			},
			"evict": func(t *rapid.T) { q.evict(rapid.Uint64Range(0, q.memory).Draw(t, "keep"), len(q.chunks), 1000) },
			"pack":  func(t *rapid.T) { q.packAt(max(sequence.Draw(t, "s"), 1)) },
			"page": func(t *rapid.T) {
				v := q.view()
				sparse := map[*store.Page]bool{}
				for _, c := range v.chunks {
					if c.page != nil {
						sparse[c.page] = rapid.Bool().Draw(t, "sparse")
					}
				}
				paging.headMessages = rapid.Uint64Range(0, 1000).Draw(t, "after")
				// Simulate a change while the page is written.
				if s := sequence.Draw(t, "changed"); rapid.Bool().Draw(t, "change") && s > 0 {
					q.packAt(s)
				}
				paging.relocate(v.chunks, 0, paging.bytes, sparse, q.applyRelocations)
			},
			"countDelivery": func(t *rapid.T) {
				s := sequence.Draw(t, "s")
				_, ok := slices.BinarySearch(model.live, s)
				if got := q.CountDelivery(s, false); got != ok {
					t.Fatalf("CountDelivery(%d) = %v", s, got)
				}
				if ok {
					model.counts[s]++
				}
			},
			"kill": func(t *rapid.T) {
				s, reason := sequence.Draw(t, "s"), uint8(rapid.IntRange(0, 3).Draw(t, "reason"))
				ok := model.remove(s)
				if got := q.MarkDying(s, reason); got != ok {
					t.Fatalf("kill %d: %v", s, got)
				}
				if ok {
					i, _ := slices.BinarySearch(model.dying, s)
					model.dying, model.reason[s] = slices.Insert(model.dying, i, s), reason
				}
			},
			"removeDying": func(t *rapid.T) {
				s := sequence.Draw(t, "s")
				i, ok := slices.BinarySearch(model.dying, s)
				if reason, dying := q.DeathReason(s); dying != ok || ok && reason != model.reason[s] {
					t.Fatalf("death of %d: %v, %v", s, reason, dying)
				}
				if next, some := q.NextDying(s, SequenceSet{}); some != (i < len(model.dying)) || some && next != model.dying[i] {
					t.Fatalf("nextDying(%d): %d, %v", s, next, some)
				}
				model.checkDyingWithout(t, &q, s)
				if ok {
					q.RemoveDying(s)
					model.dying = slices.Delete(model.dying, i, i+1)
				}
			},
			"ttl": func(t *rapid.T) {
				q.ttl = newQueueTTL(rapid.SampledFrom([]int64{-1, -1, 0, 100, 3000, 20_000}).Draw(t, "ttl"))
			},
			"expire": func(t *rapid.T) {
				now := rapid.SampledFrom([]int64{0, 500, 1100, model.clock, model.clock, model.clock + 1000, model.clock + 30_000}).Draw(t, "now")
				got := q.ListExpired(now, 1<<20)
				if !slices.IsSorted(got) {
					t.Fatalf("expired messages %v are not sorted", got)
				}
				first := int64(0) // earliest expiry among the remaining messages
				for _, s := range slices.Clone(model.live) {
					at, late := sooner(0, model.expiry[s]), int64(0)
					if q.ttl.limited {
						if rule := model.exact[s] + q.ttl.ms; at == 0 || rule < max(at, -at) {
							at, late = rule, arrivalStep
						}
					}
					at = max(at, -at)
					if _, is := slices.BinarySearch(got, s); is {
						q.Remove(s)
						model.remove(s)
						if at == 0 || at > now {
							t.Fatalf("at %d, message %d is listed as expired, but it expires at %d", now, s, at)
						}
					} else if at != 0 && at+late <= now {
						t.Fatalf("at %d, message %d is not listed as expired, but it expired at %d", now, s, at)
					} else if at != 0 && (first == 0 || at+late < first) {
						first = at + late
					}
				}
				q.refreshExpiry(now)
				if due := q.NextExpiry(); due != 0 && due <= now || first != 0 && (due == 0 || due > first) {
					t.Fatalf("at %d, NextExpiry = %d, but the first message expires at %d", now, due, first)
				}
			},
			"next": func(t *rapid.T) {
				s := sequence.Draw(t, "s")
				i, _ := slices.BinarySearch(model.live, s)
				got, ok := q.Next(s)
				if ok != (i < len(model.live)) || ok && got != model.live[i] {
					t.Fatalf("next(%d) = %d, %v", s, got, ok)
				}
			},
			"view": func(*rapid.T) { views = append(views, kept{model.clone(), q.view()}) },
			"": func(t *rapid.T) {
				v := q.view()
				model.check(t, v)
				var memory, unwritten, index uint64
				for _, c := range q.chunks {
					index += c.heapBytes()
					for i := range c.slots {
						memory += c.slots[i].size()
						if c.slots[i].file == 0 {
							unwritten += c.slots[i].size()
						}
					}
				}
				checkLevels(t, &q, model)
				if q.MemoryUsage() != (MemoryUsage{Contents: memory, Unwritten: unwritten, Index: index}) {
					t.Fatalf("memory usage = %+v, want %d, %d, %d", q.MemoryUsage(), memory, unwritten, index)
				}
			},
		})
		for i := range views {
			views[i].model.hashes, views[i].model.bytes = model.hashes, model.bytes
			views[i].model.check(t, views[i].view)
		}
	})
}

// checkLevels reads the queue one priority level at a time and compares the order with the model.
func checkLevels(t *rapid.T, q *Queue, model *modelMessages) {
	const plain = 3
	want := slices.Clone(model.live)
	rank := func(s uint64) float64 {
		if code := model.codes[s]; code != 0 {
			return float64(code)
		}
		return plain + 0.5
	}
	slices.SortStableFunc(want, func(a, b uint64) int { return cmp.Compare(rank(b), rank(a)) })
	var got []uint64
	for _, code := range q.LevelCodes(plain, nil) {
		before := len(got)
		for s, ok := q.NextInLevel(code, 0); ok; s, ok = q.NextInLevel(code, s+1) {
			got = append(got, s)
		}
		if before == len(got) || code != 0 && q.findLevel(code).last() != got[len(got)-1] {
			t.Fatalf("level %d has %d messages", code, len(got)-before)
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("priority order = %v, want %v", got, want)
	}
}

func drawnExpiry(t *rapid.T) int64 {
	if rapid.IntRange(0, 3).Draw(t, "expires") > 0 {
		return 0
	}
	return rapid.Int64Range(-1000, 1000).Draw(t, "expiry")
}

func BenchmarkMessagesAppendRemove(b *testing.B) {
	var q Queue
	c := &Content{Hash: 1, Body: make([]byte, 256)}
	for b.Loop() {
		q.Append(c, 0)
		if q.count > 10_000 {
			at, _ := q.First()
			q.Remove(at)
		}
	}
}

func inRuns(runs []Run, sequence uint64) bool {
	return slices.ContainsFunc(runs, func(r Run) bool { return r.From <= sequence && sequence <= r.To })
}
