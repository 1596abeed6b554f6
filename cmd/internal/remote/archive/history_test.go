package archive

import (
	"errors"
	"maps"
	"strings"
	"testing"
	"time"
)

const (
	originalID  = "3fa81c07aabbccdd"
	recoveredID = "3fa81c07-1-9be04"
	rebuiltID   = "77e0d1c2aabbccdd"
)

// replace stops the archiver, and starts it again for a cluster that has received some messages.
func (w *world) replace(id string, messages int) {
	w.stop()
	w.wait(3 * time.Second)
	w.fakeCluster = newFakeCluster(w.t, id)
	w.traffic(messages)
	w.start()
}

// startSecond starts an archiver with another state directory, and returns the first one's stop.
func (w *world) startSecond() (stopFirst func()) {
	stopFirst, w.config.StateDir = w.stop, w.t.TempDir()
	w.start()
	return stopFirst
}

func (w *world) standby() *Standby {
	w.t.Helper()
	s := NewStandby(w.reader)
	w.t.Cleanup(s.Close)
	must(w.t, s.CatchUp(w.t.Context()))
	return s
}

// expectCaughtUp waits for the next upload, and checks that a promotion would restore everything.
func (w *world) expectCaughtUp(s *Standby) {
	w.t.Helper()
	w.wait(10 * time.Second)
	must(w.t, s.CatchUp(w.t.Context()))
	state, err := s.State()
	must(w.t, err)
	w.expectState(state, uint64(len(w.log)))
	w.expectMetric(s.Metrics(), "warren_standby_age_seconds", 0, 6)
}

func TestStandbyFollowsGapsAndRecoveries(t *testing.T) {
	for _, by := range []string{"nothing", "cluster", "chain"} {
		t.Run(by, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.config.ChainEvery = time.Second
				w.start()
				w.replace(originalID, 9)
				w.reader.Chain = map[string]string{"cluster": originalID, "chain": w.list()[1].ID}[by]
				s := w.standby()
				w.stop()
				w.traffic(3)
				w.compact()
				w.start()
				w.expectCaughtUp(s)
				w.replace(recoveredID, 2) // the survivor was behind
				w.expectCaughtUp(s)
				w.stop()
				maps.DeleteFunc(w.store.objects, func(name string, _ []byte) bool { return strings.HasPrefix(name, originalID) })
				w.replace("3fa81c07-2-00a11", 20)
				w.expectCaughtUp(s)
			})
		})
	}
}

func TestRestoreAcrossARecovery(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.id = originalID
		w.start()
		old, lost := w.fakeCluster, w.traffic(7)[5]
		w.replace(recoveredID, 2)
		later := w.traffic(9)[8]
		for _, w.reader.Chain = range []string{originalID, ""} {
			w.expectNewest()
			w.expect(Target{Index: later.Index}, later.Index)
		}
		w.refuse(Target{Index: lost.Index}, "--chain")
		_, err := w.reader.Restore(t.Context(), Target{Time: lost.Time.Add(4 * time.Second)})
		wantError(t, err, "gap", "--chain "+w.list()[0].ID+" --until", "--chain "+w.list()[1].ID+" --until")
		w.fakeCluster = old
		w.expect(Target{Time: lost.Time}, lost.Index)
		w.reader.Chain = originalID
		w.expect(Target{Index: lost.Index}, lost.Index)
	})
}

func TestOverlappingChainsAreOneHistory(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		s, points := w.standby(), w.traffic(6)
		stopFirst := w.startSecond()
		points = append(points, w.traffic(20)...)
		stopFirst()
		points = append(points, w.traffic(6)...)
		w.expectCaughtUp(s)
		w.expectNewest()
		w.expectIntact(2)
		for i := 0; i < len(points); i += 3 {
			w.expect(Target{Time: points[i].Time}, points[i].Index)
			w.expect(Target{Index: points[i].Index}, points[i].Index)
		}
		w.stop()
		w.store.objects[w.list()[1].logs[1].name()][200] ^= 1
		w.expect(Target{Index: points[20].Index}, points[20].Index)
		if r := w.refuse(Target{}, "corrupt"); r.Earlier.Index != points[25].Index {
			t.Errorf("got %v, want the end of the intact chain", r)
		}
	})
}

func TestStandbyLeavesAnEndedChainOfAnIdleCluster(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		s := w.standby()
		stopFirst := w.startSecond()
		stopFirst()
		w.wait(relistAfter)
		w.expectCaughtUp(s)
	})
}

func TestClustersThatRanAtTheSameTimeNeedAChoice(t *testing.T) {
	for name, id := range map[string]string{"another cluster": rebuiltID, "copied data directories": "c1"} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.start()
				w.traffic(30)
				w.fakeCluster = newFakeCluster(t, id)
				w.startSecond()
				w.traffic(7)
				w.refuse(Target{}, "--chain")
				wantError(t, w.verify().Failure, "--chain")
				w.reader.Chain = w.list()[1].ID
				w.expectNewest()
				w.expectCaughtUp(w.standby())
			})
		})
	}
}

// An archiver may reach a rebuilt cluster before the restore does.
func TestUnusedClusterDoesNotHideTheLostOne(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.traffic(7)
		s := w.standby()
		w.reader.Chain = "c1"
		pinned := w.standby()
		w.reader.Chain = ""
		last := w.publish("a")
		w.replace(rebuiltID, 0)
		w.refuse(Target{}, "--chain")
		wantError(t, w.verify().Failure, "--chain")
		wantError(t, s.CatchUp(t.Context()), "--chain")
		wantError(t, s.Follow(t.Context()), "--chain")
		if state, err := s.State(); err != nil || state.Point().Index != last.Index {
			t.Fatalf("the standby lacks the end of the lost cluster (%v)", err)
		}
		w.traffic(2)
		w.expectCaughtUp(s)
		wantError(t, pinned.CatchUp(t.Context()), "newer point", rebuiltID)
	})
}

func TestStandbyGetsAsFarAsTheArchiveAllows(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		s := w.standby()
		w.stop()
		w.traffic(3)
		w.startSecond()
		w.traffic(20)
		w.stop()
		logs := w.list()[1].logs
		delete(w.store.objects, logs[2].name())
		wantError(t, s.CatchUp(t.Context()), "missing")
		state, err := s.State()
		must(t, err)
		w.expectState(state, logs[1].Index)
		w.expectMetric(s.Metrics(), "warren_standby_age_seconds", 10, 20)
	})
}

func TestNumberBeyondTheArchiveIsExplained(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		_, err := w.reader.Restore(t.Context(), Target{Index: 20270102})
		wantError(t, err, "a number is a log index", "2000-01-01T")
		if r, _ := errors.AsType[*Refusal](err); r.Earlier != nil {
			t.Errorf("the newest point is advised: %v", r)
		}
	})
}
