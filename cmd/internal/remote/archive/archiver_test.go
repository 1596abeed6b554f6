package archive

import (
	"bytes"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

func TestOutagesLeaveNoGap(t *testing.T) {
	for name, outage := range map[string]func(w *world, down bool){
		"cluster":        func(w *world, down bool) { w.set(func() { w.down = down }) },
		"store":          func(w *world, down bool) { w.store.fail(map[bool]error{true: errDown}[down]) },
		"lost responses": func(w *world, down bool) { w.store.lying = true; w.store.fail(map[bool]error{true: errDown}[down]) },
		"archiver":       func(w *world, down bool) { map[bool]func(){true: w.stop, false: w.start}[down]() },
		"store across a restart": func(w *world, down bool) {
			w.stop()
			w.store.fail(map[bool]error{true: errDown}[down])
			w.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.start()
				w.traffic(7)
				outage(w, true)
				w.elect()
				during := w.traffic(20)[10]
				if age := w.archiver.Age(); age < 19*time.Second {
					t.Errorf("the age is %v during the outage", age)
				}
				outage(w, false)
				w.expectNewest()
				w.expect(Target{Time: during.Time}, during.Index)
				w.expectIntact(1)
			})
		})
	}
}

func TestStopStoresEverythingOrFails(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		last := w.publish("a")
		w.stop()
		must(t, w.result)
		w.expect(Target{Time: last.Time}, last.Index)
		w.start()
		w.store.fail(errDown)
		w.stop()
		wantError(t, w.result, "before the archive was complete")
	})
}

func TestStopFailsUnlessTheClusterNamesItsEnd(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for _, cause := range []error{errDown, errors.New("login refused")} {
			w.logError = nil
			w.start()
			read := w.traffic(2)[1]
			w.set(func() { w.logError = cause })
			w.publish("a")
			w.stop()
			wantError(t, w.result, ErrIncomplete.Error(), cause.Error())
			w.expect(Target{}, read.Index)
		}
	})
}

func TestVerifyFailsWhileOnlyBasesContinue(t *testing.T) {
	for name, repair := range map[string]func(*world){
		"the log returns":       func(w *world) { w.logError = nil },
		"a new chain begins":    func(w *world) { w.logError = nil; w.compact() },
		"the log is turned off": func(w *world) { w.config.LogEvery = 0 },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.config.BaseEvery = 2 * time.Minute
				w.start()
				w.set(func() { w.logError = errDown })
				w.traffic(3)
				w.wait(w.config.BaseEvery)
				wantError(t, w.verify().Failure, "the log ends")
				w.stop()
				repair(w)
				w.start()
				w.wait(w.config.BaseEvery)
				w.expectIntact(len(w.list()))
			})
		})
	}
}

func TestVerifyFailsIfTheLogNeverBegan(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.logError = errDown
		w.start()
		w.traffic(10)
		wantError(t, w.verify().Failure, "no log")
		w.set(func() { w.logError = nil })
		w.wait(time.Minute)
		w.expectIntact(1)
	})
}

// A node on the same disk would block publishers.
func TestSpoolLeavesFreeSpace(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.diskSize, w.config.BaseEvery = 2<<20, 100*time.Second
		w.start()
		w.store.fail(errDown)
		random, body := rand.NewChaCha8([32]byte{}), make([]byte, 16<<10)
		for range 110 {
			_, _ = random.Read(body)
			w.publish(string(body))
			w.wait(time.Second)
		}
		if free, _ := w.archiver.free(w.config.StateDir); int64(free) < w.diskSize/3 {
			t.Errorf("only %d bytes are free", free)
		}
		w.store.fail(nil)
		w.expectNewest()
		w.expectIntact(1)
	})
}

func TestLogThatOnlyALaterBaseRevealsIsMissed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.config.BaseEvery = 15 * time.Second
		w.start()
		w.traffic(16)
		w.stop()
		for _, o := range w.list()[0].logs[1:] {
			delete(w.store.objects, o.name())
		}
		if len(w.verify().Problems) == 0 {
			t.Error("the verification passes")
		}
	})
}

func TestGapBeginsANewChain(t *testing.T) {
	spooled := func(w *world) string {
		w.store.fail(errDown)
		w.traffic(12)
		defer w.store.fail(nil)
		w.stop()
		return w.archiver.spool.objects.Path(w.archiver.spool.view().waiting[logKind][0].name())
	}
	for name, fault := range map[string]func(*world){
		"compacted log": func(w *world) { w.stop(); w.traffic(5); w.compact() },
		"full spool": func(w *world) {
			w.stop()
			w.config.SpoolBytes = 1
			w.store.fail(errDown)
			w.start()
			w.traffic(20)
			if n := len(w.archiver.spool.view().waiting[logKind]); n != 1 {
				w.t.Errorf("%d objects are spooled", n)
			}
			w.compact()
			w.stop()
			w.config.SpoolBytes = 1 << 30
			w.store.fail(nil)
		},
		"corrupt spool":   func(w *world) { must(w.t, os.Truncate(spooled(w), 10)) },
		"lost spool file": func(w *world) { must(w.t, os.Remove(spooled(w))) },
		"object lost":     func(w *world) { w.stop(); delete(w.store.objects, w.list()[0].logs[1].name()) },
		"base lost":       func(w *world) { w.stop(); delete(w.store.objects, w.list()[0].bases[0].name()) },
		"another store":   func(w *world) { w.stop(); clear(w.store.objects); w.config.Location = "other" },
		"old state directory": func(w *world) {
			old := filepath.Join(w.t.TempDir(), "copy")
			must(w.t, os.CopyFS(old, os.DirFS(w.config.StateDir)))
			w.traffic(20)
			w.stop()
			w.config.StateDir = old
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.start()
				w.traffic(7)
				first := w.archiver.spool.view().Chain
				fault(w)
				w.start()
				if w.archiver.gaps.Load() != 1 || w.archiver.spool.view().Chain == "" {
					t.Fatal("the gap was not noticed, or the new chain has not begun")
				}
				w.traffic(60)
				w.expectNewest()
				if w.archiver.spool.view().Chain == first {
					t.Error("the chain continues")
				}
			})
		})
	}
}

func TestRunningArchiverNoticesALostBase(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.config.Keep = time.Hour
		w.start()
		w.set(func() { w.baseDelay = 30 * time.Second })
		must(t, w.store.Delete(t.Context(), w.list()[0].bases[0].name()))
		w.wait(baseCheckInterval + time.Second)
		if w.archiver.Age() < time.Hour {
			t.Errorf("the age is %v, although nothing can be restored", w.archiver.Age())
		}
		w.wait(time.Minute)
		w.expectNewest()
		if len(w.list()[0].Problems) != 1 {
			t.Error("the log was pruned, although a versioned bucket could bring its base back")
		}
	})
}

func TestLogOfAFailedFirstBaseIsPruned(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.baseDelay = time.Minute
		w.start()
		w.traffic(12)
		w.stop()
		w.baseDelay = 0
		w.start()
		w.expectNewest()
		w.expectIntact(1)
		if w.list()[0].logs[0].sequence == 1 {
			t.Error("the first base did not fail")
		}
	})
}

func TestAnotherHistoryGetsItsOwnChain(t *testing.T) {
	for name, other := range map[string]struct {
		id       string
		messages int
	}{"another cluster": {"c2", 9}, "copied data directories": {"c1", 7}, "an earlier state": {"c1", 2}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.config.ChainEvery = time.Second
				w.start()
				old, last := w.fakeCluster, w.traffic(7)[6]
				w.stop()
				w.fakeCluster = newFakeCluster(t, other.id)
				w.traffic(other.messages)
				w.start()
				w.expectIntact(2)
				w.expectNewest()
				w.reader.Chain = w.list()[1].ID
				w.expectNewest()
				w.fakeCluster, w.reader.Chain = old, w.list()[0].ID
				w.expect(Target{}, last.Index)
			})
		})
	}
}

func TestLogIsReadDuringASlowBase(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.baseDelay = 30 * time.Second
		w.start()
		early := w.traffic(20)[3]
		w.compact()
		w.refuse(Target{}, "has not been uploaded yet")
		if w.archiver.Age() < 20*time.Second {
			t.Error("a log without its base counts as archived")
		}
		w.traffic(10)
		w.expectNewest()
		w.expect(Target{Time: early.Time}, early.Index)
	})
}

func TestPruningKeepsThePeriodAndOtherClusters(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.stop()
		w.store.objects["notes.txt"] = nil
		foreign := w.store.names()
		w.id = "c2"
		w.config.StateDir, w.config.BaseEvery, w.config.Keep = t.TempDir(), 20*time.Second, 50*time.Second
		w.start()
		w.stop()
		w.traffic(2)
		w.compact() // ends the first chain
		w.start()
		points := w.traffic(125)
		w.expectIntact(2)
		if bases := len(w.list()[1].bases); bases != 4 || len(w.archiver.spool.view().Chains) != 1 {
			t.Errorf("%d bases and the chains %v remain", bases, w.archiver.spool.view().Chains)
		}
		w.expect(Target{Time: points[75].Time}, points[75].Index)
		w.refuse(Target{Time: points[30].Time}, "gap")
		w.set(func() { w.down = true })
		w.wait(time.Hour) // without a new base, nothing goes
		w.expect(Target{Time: points[75].Time}, points[75].Index)
		if slices.ContainsFunc(foreign, func(name string) bool { return !slices.Contains(w.store.names(), name) }) {
			t.Error("another cluster's object was deleted")
		}
	})
}

func TestBasesWithoutTheLog(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.config.LogEvery, w.config.BaseEvery, w.config.Keep = 0, 10*time.Second, 15*time.Second
		w.start()
		points := w.traffic(45)
		ranges := w.list()[0].Ranges
		if len(ranges) != 3 || len(w.store.names()) != 3 {
			t.Fatalf("got %q", w.store.names())
		}
		w.expect(Target{}, ranges[2].To.Index)
		w.expect(Target{Time: ranges[1].To.Time}, ranges[1].To.Index)
		w.refuse(Target{Time: points[34].Time}, "gap")
	})
}

func TestOlderBaseDoesNotHideTheLossOfTheNewest(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.config.LogEvery = 0
		w.start()
		last := w.publish("a")
		w.wait(w.config.BaseEvery)
		newest := w.list()[0].bases[1].name()
		must(t, w.store.Delete(t.Context(), newest))
		w.wait(2 * baseCheckInterval)
		w.expect(Target{}, last.Index)
	})
}

func TestNewKeyGetsANewBase(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		old := w.traffic(7)[2]
		w.stop()
		w.config.Recipients, w.reader.Keys = newKey(t)
		w.start()
		w.expectNewest()
		w.refuse(Target{Index: old.Index}, "another key")
		_, w.reader.Keys = newKey(t)
		w.refuse(Target{}, "another key")
		w.reader.Keys = nil
		w.refuse(Target{}, "--identity-file")
		w.stop()
		for name, data := range w.store.objects {
			if bytes.Contains(data, []byte("secret")) {
				t.Errorf("%s is not encrypted", name)
			}
		}
	})
}

// A crash can come between the fsync of an object and that of the state.
func TestUncountedObjectIsNotUploaded(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.traffic(7)
		w.store.fail(errDown)
		path := w.archiver.spool.statePath()
		before, err := os.ReadFile(path)
		must(t, err)
		w.stop()
		must(t, os.WriteFile(path, before, 0o600))
		w.store.fail(nil)
		w.start()
		w.expectNewest()
		w.expectIntact(1)
	})
}

func TestWrongSettingsEndTheFirstRun(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.config.Cluster = w.fakeCluster
		a, err := NewArchiver(w.config)
		must(t, err)
		_, err = NewArchiver(w.config)
		wantError(t, err, "another archiver")
		w.down = true
		wantError(t, a.Run(t.Context()), errDown.Error())
		w.down = false
		w.store.fail(fs.ErrPermission)
		wantError(t, a.Run(t.Context()), "permission")
		must(t, a.Close())
		must(t, os.WriteFile(a.spool.statePath(), []byte(`{"format":1,"chains":[{"id":"../x"}]}`), 0o600))
		_, err = NewArchiver(w.config)
		wantError(t, err, "corrupt")
	})
}

// Users have such directories, so never regenerate the fixtures.
func TestStateOfFormat1Opens(t *testing.T) {
	for fixture, location := range map[string]string{"state-1": "/given", "state-1-location": "/mnt/archive"} {
		dir := t.TempDir()
		must(t, os.CopyFS(dir, os.DirFS(filepath.Join("testdata", fixture))))
		s, err := openSpool(dir)
		must(t, err)
		defer s.lock.Close()
		before, _ := os.ReadFile(s.statePath())
		must(t, s.update(s.view().Chain, func(*view) {}))
		if after, _ := os.ReadFile(s.statePath()); !bytes.Equal(after, before) {
			t.Errorf("got %s, want %s", after, before)
		}
		s.initialize("/given")
		if v := s.view(); v.Location != location || v.BaseStored.Sub(v.Base.Taken).Abs() > time.Minute {
			t.Errorf("%s: got %+v, want the location %s and the time of its base", fixture, v.state, location)
		}
	}
}
