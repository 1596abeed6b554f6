package archive

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/internal/remote/objstore"
)

func get(h http.Handler, path string) *httptest.ResponseRecorder {
	response := httptest.NewRecorder()
	h.ServeHTTP(response, httptest.NewRequest(http.MethodGet, path, nil))
	return response
}

func (w *world) expectMetric(h http.Handler, name string, low, high float64) {
	w.t.Helper()
	_, rest, _ := strings.Cut(get(h, "/metrics").Body.String(), "\n"+name+" ")
	text, _, _ := strings.Cut(rest, "\n")
	if got, err := strconv.ParseFloat(text, 64); err != nil || got < low || got > high {
		w.t.Errorf("%s is %q, want %v to %v", name, text, low, high)
	}
}

// expectHealth checks the probe and its metric. reason is empty for a ready archiver.
func (w *world) expectHealth(reason string) {
	w.t.Helper()
	status, ready := http.StatusServiceUnavailable, 0.0
	if reason == "" {
		status, ready = http.StatusOK, 1
	}
	if got := get(w.archiver.Metrics(), "/healthz/ready"); got.Code != status || !strings.Contains(got.Body.String(), reason) {
		w.t.Errorf("got %d %.200q, want %d %q", got.Code, got.Body, status, reason)
	}
	w.expectMetric(w.archiver.Metrics(), "warren_archive_ready", ready, ready)
}

func TestReadinessFollowsTheStore(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.store.refuse("put", ".backup", errDown)
		w.start()
		w.expectHealth("no base")
		w.store.refuse("put", ".log", errDown)
		w.wait(70 * time.Second)
		w.expectHealth("old")
		w.store.intercept(nil)
		w.expectNewest()
		w.expectHealth("")
		w.store.fail(errDown)
		w.wait(15 * time.Second)
		w.expectHealth(errDown.Error())
		w.store.fail(nil)
		w.wait(15 * time.Second)
		w.expectHealth("")
	})
}

func TestAbsentArchiveIsAnOutage(t *testing.T) {
	for name, restart := range map[string]bool{"running": false, "restarted": true} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.start()
				w.traffic(7)
				var share map[string][]byte
				_ = w.store.do(func() { share, w.store.objects = w.store.objects, map[string][]byte{} })
				if restart {
					w.stop()
					wantError(t, w.result, ErrIncomplete.Error())
					w.start()
				}
				during := w.traffic(70)[30]
				if names := w.store.names(); len(names) > 0 {
					t.Fatalf("%d objects were written to the mount point", len(names))
				}
				w.expectHealth("mount")
				w.expectMetric(w.archiver.Metrics(), "warren_archive_age_seconds", 70, 100)
				_ = w.store.do(func() { w.store.objects = share })
				w.expectNewest()
				w.expect(Target{Time: during.Time}, during.Index)
				w.expectIntact(1)
				w.expectHealth("")
			})
		})
	}
}

func TestRefusedBasesAndDeletionsShowInTheMetrics(t *testing.T) {
	for verb, metric := range map[string]string{"put": "warren_archive_base_age_seconds", "delete": "warren_archive_prune_age_seconds"} {
		t.Run(verb, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.config.BaseEvery, w.config.Keep = 20*time.Second, time.Second
				w.start()
				w.store.refuse(verb, ".backup", fs.ErrPermission)
				w.traffic(100)
				w.stop()
				w.start()
				w.expectMetric(w.archiver.Metrics(), metric, 75, 120)
				w.store.intercept(nil)
				w.traffic(30)
				w.expectMetric(w.archiver.Metrics(), metric, 0, 21)
				w.expectIntact(1)
			})
		})
	}
}

func TestRefusedBaseIsReplacedByTheNext(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.config.BaseEvery = 20 * time.Second
		w.start()
		w.store.refuse("put", ".backup", fs.ErrPermission)
		during := w.traffic(22)[20]
		w.store.refuse("put", w.archiver.spool.view().waiting[baseKind][0].name(), fs.ErrPermission)
		w.traffic(40)
		if bases := len(w.list()[0].bases); bases < 2 {
			t.Errorf("got %d bases, want a second one", bases)
		}
		w.expectIntact(1)
		w.expect(Target{Time: during.Time}, during.Index)
	})
}

func TestOnlyARepeatedGapWaits(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		gap := func() {
			w.stop()
			w.traffic(3)
			w.compact()
			w.start()
		}
		w.start()
		gap()
		w.expectIntact(2)
		gap()
		w.expectIntact(2)
		w.expectHealth("gap")
		w.wait(w.config.ChainEvery)
		w.expectIntact(3)
		gap()
		w.set(func() { w.id = rebuiltID }) // a new cluster ends the wait
		w.expectNewest()
		gap()
		w.expectIntact(5)
	})
}

func TestStopNeedsNoFurtherStream(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.startSecond()
		last := w.publish("a")
		w.stop()
		must(t, w.result)
		w.expect(Target{}, last.Index)
	})
}

func TestChainOfAnEarlierHostIsPrunedAfterThePeriod(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.id = originalID
		w.start()
		w.config.BaseEvery, w.config.Keep = 10*time.Second, 40*time.Second
		stopFirst := w.startSecond()
		w.traffic(30)
		stopFirst()
		w.traffic(35)
		w.expectIntact(2)
		w.traffic(20)
		w.expectIntact(1)
		w.config.StateDir = t.TempDir()
		w.replace(recoveredID, 1)
		w.traffic(60)
		w.expectIntact(1)
	})
}

func TestColdBaseIsNamed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.stop()
		base := w.list()[0].bases[0].name()
		w.store.cold = map[string]string{base: "GLACIER"}
		w.store.refuse("get", base, objstore.ErrCold)
		w.start()
		w.expectHealth("GLACIER")
		if cold := w.list()[0].Cold; !strings.Contains(cold, "GLACIER") {
			t.Errorf("the listing says %q", cold)
		}
		if r := w.refuse(Target{}, "GLACIER; "+objstore.ErrCold.Error()); r != nil {
			t.Errorf("the archive is blamed: %v", r)
		}
		w.store.intercept(nil) // a retrieved object keeps its class
		w.expectNewest()
	})
}
