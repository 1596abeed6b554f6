package fsm

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// streamModel lists the messages that a stream must retain.
type streamModel struct {
	messages []modelRecord
	next     uint64
	limit    int64
}

type modelRecord struct {
	sequence uint64
	arrived  int64
	body     string
}

func (r modelRecord) bytes() int64 { return int64(58 + len("s") + len(r.body)) }

func (m *streamModel) stored() (bytes int64) {
	for _, r := range m.messages {
		bytes += r.bytes()
	}
	return bytes
}

func (m *streamModel) trim() {
	for stored := m.stored(); stored > m.limit && len(m.messages) > 1; m.messages = m.messages[1:] {
		stored -= m.messages[0].bytes()
	}
}

func (m *streamModel) seek(at int64) uint64 {
	if i := slices.IndexFunc(m.messages, func(r modelRecord) bool { return r.arrived >= at }); i >= 0 {
		return m.messages[i].sequence
	}
	return m.next
}

// One node keeps its stream in memory, and the other writes, packs and pages it at random points.
func TestStreamMatchesItsModelInMemoryAndOnDisk(outer *testing.T) {
	rapid.Check(outer, func(t *rapid.T) {
		disk := vfs.NewMem()
		inMemory := New(Options{})
		onDisk := New(Options{Files: disk, Dir: "/messages", IndexMemoryMessages: 1})
		now, model := int64(1000), streamModel{next: 1, limit: 1 << 40}
		apply := func(commands ...Command) []Result { return applyNextEntry(t, 1, now, commands, inMemory, onDisk) }
		apply(raiseTo(LevelStreams)...)
		s := apply(streamNamed("s", "x-max-age", "30D"))[0].Queue
		for range 12 {
			now += rapid.SampledFrom([]int64{0, 1, 200, 60_000, 1 << 24, 1 << 30}).Draw(t, "pause")
			switch rapid.IntRange(0, 5).Draw(t, "action") {
			case 0:
				snapshot, err := onDisk.takeSnapshot()
				if err == nil {
					err = snapshot.Persist(newTestSink(outer, disk, "/snapshots"))
					snapshot.release()
				}
				must(t, err)
			case 1:
				model.limit = rapid.Int64Range(0, 40_000).Draw(t, "limit")
				apply(catchAll(encodeTable("max-length-bytes", model.limit)), Trim{Queue: s, Limit: 1 << 20})
			case 2:
				apply(Expire{Queue: s, Runs: []Run{{From: 1, To: model.next}}})
				model.messages = slices.DeleteFunc(model.messages, func(r modelRecord) bool { return r.arrived+30*86_400_000 <= now })
			default:
				var commands []Command
				for range rapid.SampledFrom([]int{1, 7, 100, 256}).Draw(t, "messages") {
					r := modelRecord{model.next, now, fmt.Sprint(model.next * model.next)}
					model.messages, model.next = append(model.messages, r), model.next+1
					commands = append(commands, Publish{Vhost: 1, RoutingKey: "s", Body: []byte(r.body)})
				}
				apply(commands...)
			}
			model.trim()
			checkStream(t, onDisk, s, &model)
		}
		must(t, sameMachines(inMemory, onDisk))
	})
}

func checkStream(t *rapid.T, m *Machine, s uint64, model *streamModel) {
	info, _ := m.Stream(s)
	read, err := m.ReadStream(s, 1, 1<<20, 1<<20, nil)
	if err != nil || len(read.Messages) != len(model.messages) || info.First != model.seek(0) ||
		info.Next != model.next || int64(info.StoredBytes) != model.stored() {
		t.Fatalf("read %d messages (error %v) from %+v, want %d of %d bytes", len(read.Messages), err, info,
			len(model.messages), model.stored())
	}
	for i, want := range model.messages {
		if got := read.Messages[i]; got.Sequence != want.sequence || string(got.Body) != want.body {
			t.Fatalf("got %+v, want %+v", got, want)
		}
		if i > 0 && want.arrived == model.messages[i-1].arrived {
			continue
		}
		for at := want.arrived - 1; at <= want.arrived+1; at++ {
			if got := m.SeekStream(s, at); got != model.seek(at) {
				t.Fatalf("seeking %d found %d, want %d", at, got, model.seek(at))
			}
		}
	}
}
