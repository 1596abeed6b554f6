package archive

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/logstream"
)

func TestEveryPointIsRestored(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.config.BaseEvery = 12 * time.Second
		w.start()
		points := w.traffic(15)
		w.elect()
		points = append(points, w.traffic(15)...)
		w.expectNewest()
		for _, p := range points {
			w.expect(Target{Index: p.Index}, p.Index)
			w.expect(Target{Time: p.Time}, p.Index)
			w.expect(Target{Time: p.Time.Add(999 * time.Millisecond)}, p.Index) // also just before the election
		}
		w.expect(Target{Index: points[14].Index + 1}, points[14].Index) // Raft's own entry
		w.expect(Target{Time: points[29].Time.Add(4 * time.Second)}, points[29].Index)
		for _, outside := range []Target{{Index: 2}, {Index: 999}, {Time: time.Now().Add(time.Second)}, {Time: time.Unix(9, 0)}} {
			if r := w.refuse(outside, "outside the archive"); outside.byTime() == ((r.Earlier == nil) == (r.Later == nil)) {
				t.Error(r)
			}
		}
		if report := w.verify(); report.Hashes < 30 || report.Bases != 4 {
			t.Errorf("got %+v", report)
		}
		if left, _ := os.ReadDir(w.reader.WorkDir); len(left) > 0 {
			t.Errorf("%v remain", left)
		}
	})
}

func TestLargeEntriesEndObjectsEarly(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		for range 40 {
			w.publish(strings.Repeat("x", 1<<20))
		}
		w.wait(time.Second)
		if len(w.list()[0].logs) != 3 {
			t.Errorf("got %q", w.store.names())
		}
		w.expectNewest()
	})
}

func TestIdleObjectsAreNotRead(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		first := w.publish("a")
		w.wait(3 * time.Minute)
		w.publish("b")
		w.expectNewest()
		if w.store.gets > 8 {
			t.Errorf("%d objects were read", w.store.gets)
		}
		w.expect(Target{Time: first.Time.Add(time.Minute)}, first.Index)
	})
}

func TestWrongClockOfTheNodeDoesNotMoveThePoint(t *testing.T) {
	for _, skew := range []time.Duration{time.Hour, -8 * time.Second} {
		t.Run(skew.String(), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.config.BaseEvery = 12 * time.Second
				w.start()
				w.set(func() { w.skew = skew })
				points := w.traffic(15)
				w.set(func() { w.skew = 0 })
				w.traffic(6)
				for _, p := range points {
					w.expect(Target{Time: p.Time}, p.Index)
				}
			})
		})
	}
}

// The cluster clock omits downtime that it cannot confirm. The entry that says so may be the purge.
func TestTimesAreRealTimes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		before := w.publish("a")
		w.wait(20 * time.Second)
		after := w.applyAt(before.Time.UnixMilli()+1, fsm.Purge{Queue: w.machine.QueueNumbers()[0]},
			fsm.ClockOffset{Offset: 19_999, First: true})
		w.expectNewest()
		w.expect(Target{Time: after.Time.Add(-time.Second)}, before.Index)
		w.expect(Target{Time: after.Time}, after.Index)
	})
}

func TestPointInsideARestoreIsRefused(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var export bytes.Buffer
		source := newFakeCluster(t, "c0")
		source.publish("a")
		_, err := source.machine.Export(&export)
		must(t, err)
		x, err := fsm.OpenExport(&export)
		must(t, err)
		w.start()
		inside := w.apply(fsm.BeginRestore{})
		w.wait(10 * time.Second)
		w.refuse(Target{}, "loading a backup")
		for c, err := x.Next(); err == nil; c, err = x.Next() {
			w.apply(c)
		}
		finished := w.apply(fsm.FinishRestore{})
		w.expectNewest()
		for _, target := range []Target{{Index: inside.Index}, {Time: inside.Time.Add(time.Second)}} {
			if r := w.refuse(target, "loading a backup"); r.Earlier.Index != inside.Index-1 || r.Later.Index != finished.Index {
				t.Error(r)
			}
		}
	})
}

func TestHashMismatchIsRefused(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		good := w.traffic(3)[2]
		audit := w.apply(fsm.Audit{Index: good.Index, Version: w.machine.HashVersion(), Hash: 1})
		w.traffic(1)
		w.set(func() { w.hashError = 1 })
		w.traffic(1)
		w.stop()
		w.refuse(Target{Index: audit.Index}, "--accept-mismatch")
		w.refuse(Target{}, "--accept-mismatch")
		w.expect(Target{Index: good.Index}, good.Index)
		if len(w.verify().Problems) == 0 {
			t.Error("the verification passes")
		}
		w.reader.AcceptMismatch = true
		w.expect(Target{}, audit.Index+2)
	})
}

// put stores content under a name with the right digest.
func (w *world) put(o object, content []byte) {
	o.digest = sha256.Sum256(content)
	w.store.objects[o.name()] = content
}

func TestEveryChangeOfAnObjectIsDetected(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.traffic(18)
		w.stop()
		intact, chain := w.store.objects, w.list()[0]
		objects := slices.Concat(chain.bases, chain.logs)
		for i, o := range objects[:len(objects)-1] {
			next := objects[i+1]
			data, nextData := intact[o.name()], intact[next.name()]
			for name, change := range map[string]func(map[string][]byte){
				"dropped":                  func(m map[string][]byte) { delete(m, o.name()) },
				"emptied":                  func(m map[string][]byte) { m[o.name()] = nil },
				"truncated":                func(m map[string][]byte) { m[o.name()] = data[:len(data)-1] },
				"extended":                 func(m map[string][]byte) { m[o.name()] = append(slices.Clip(data), 0) },
				"flipped":                  func(m map[string][]byte) { m[o.name()] = bytes.Clone(data); m[o.name()][len(data)-20] ^= 1 },
				"swapped":                  func(m map[string][]byte) { m[o.name()], m[next.name()] = nextData, data },
				"repeated":                 func(m map[string][]byte) { w.put(next, data) },
				"repeated with a new name": func(m map[string][]byte) { delete(m, next.name()); w.put(next, data) },
				"swapped with new names": func(m map[string][]byte) {
					delete(m, o.name())
					delete(m, next.name())
					w.put(o, nextData)
					w.put(next, data)
				},
			} {
				t.Log(name, o.name())
				w.store.objects = maps.Clone(intact)
				change(w.store.objects)
				if r := w.refuse(Target{}, "object"); i > 0 && r.Earlier == nil || w.verify().Failure == nil {
					t.Fatalf("no earlier point is offered, or the verification passes: %v", r)
				}
			}
		}
	})
}

// Apply accepts a log with an omitted entry, so the replay must notice it.
func TestInvalidEntriesAreRefused(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.config.Recipients = Recipients{}
		w.start()
		middle := w.traffic(3)[1]
		w.stop()
		intact, last := w.store.objects, w.list()[0].logs[1]
		for want, change := range map[string]func(*logstream.Record) (keep bool){
			"follows entry": func(*logstream.Record) bool { return false },
			"this release":  func(r *logstream.Record) bool { r.Data[0] = 99; return true },
		} {
			in, err := zstd.NewReader(bytes.NewReader(intact[last.name()]), zstd.WithDecoderConcurrency(1))
			must(t, err)
			var changed bytes.Buffer
			for r, err := logstream.Read(in); err != io.EOF; r, err = logstream.Read(in) {
				if r.Index != middle.Index || change(&r) {
					must(t, errors.Join(err, logstream.Write(&changed, r)))
				}
			}
			out, err := zstd.NewWriter(nil)
			must(t, err)
			w.store.objects = maps.Clone(intact)
			delete(w.store.objects, last.name())
			w.put(last, out.EncodeAll(changed.Bytes(), nil))
			if r := w.refuse(Target{}, want); (r == nil) != (want == "this release") || r != nil && r.Earlier.Index != middle.Index-1 {
				t.Error(r)
			}
		}
	})
}

func TestStandby(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s := NewStandby(w.reader)
		defer s.Close()
		expect := func(err error, index uint64) {
			t.Helper()
			state, failed := s.State()
			must(t, errors.Join(err, failed))
			w.expectState(state, index)
		}
		settle := func() uint64 { defer w.wait(6 * time.Second); return w.traffic(3)[2].Index }
		w.config.BaseEvery = 20 * time.Second
		w.start()
		last := settle()
		expect(s.Follow(t.Context()), last)
		first := s.player
		for range 3 {
			last = settle()
			expect(s.Follow(t.Context()), last)
		}
		expect(s.CatchUp(t.Context()), last)
		if s.player != first {
			t.Error("a base was loaded without need")
		}

		w.stop()
		w.traffic(30)
		w.compact()
		w.start()
		last = settle()
		expect(s.Follow(t.Context()), last)

		// A corrupt object stops the standby until the next base.
		w.traffic(6)
		corrupt := w.list()[1].Ranges[0].logsFrom(s.player.sequence)[0].name()
		_ = w.store.do(func() { w.store.objects[corrupt][200] ^= 1 })
		wantError(t, s.CatchUp(t.Context()), "corrupt")
		expect(nil, last)
		last = settle()
		expect(s.CatchUp(t.Context()), last)

		w.stop()
		newest := w.list()[1].ID
		maps.DeleteFunc(w.store.objects, func(name string, _ []byte) bool { return strings.Contains(name, newest) })
		wantError(t, s.CatchUp(t.Context()), "no longer has")
		expect(nil, last)
	})
}

func TestAbandonedWorkDirIsRemoved(t *testing.T) {
	parent := t.TempDir()
	var dirs [3]WorkDir
	for i := range dirs {
		var err error
		dirs[i], err = NewWorkDir(parent)
		must(t, errors.Join(err, os.Mkdir(dirs[i].Path+"/messages", 0o700)))
		defer dirs[i].Close()
		if i == 1 {
			must(t, dirs[i].lock.Close()) // as when its process is killed
		}
	}
	for i, dir := range dirs {
		if _, err := os.Stat(dir.Path); (err != nil) != (i == 1) {
			t.Errorf("directory %d: %v", i, err)
		}
	}
}
