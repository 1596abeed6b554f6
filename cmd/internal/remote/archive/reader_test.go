package archive

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"
)

func TestOnlyCorruptionAdvisesAnotherPoint(t *testing.T) {
	for name, fault := range map[string]func(*world){
		"refused base": func(w *world) { w.store.refuse("get", ".backup", errDown) },
		"refused log":  func(w *world) { w.store.refuse("get", ".log", fs.ErrPermission) },
		"cut base":     func(w *world) { w.store.refuse("read", ".backup", io.ErrUnexpectedEOF) },
		"short base":   func(w *world) { w.store.refuse("read", ".backup", io.EOF) },
		"cut log":      func(w *world) { w.store.refuse("read", ".log", io.ErrUnexpectedEOF) },
		"old key": func(w *world) {
			w.config.Recipients, _ = newKey(w.t)
			w.start()
		},
		"no work directory": func(w *world) {
			w.reader.WorkDir = filepath.Join(w.reader.WorkDir, "file")
			must(w.t, os.WriteFile(w.reader.WorkDir, nil, 0o600))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.config.BaseEvery = 12 * time.Second
				w.start()
				w.traffic(20)
				w.stop()
				fault(w)
				blame := regexp.MustCompile("--until|corrupt|move this")
				if _, err := w.reader.Restore(t.Context(), Target{}); err == nil || blame.MatchString(err.Error()) {
					t.Errorf("the restore got %v, want an error that does not blame the archive", err)
				}
				if _, err := w.reader.Verify(t.Context(), w.list()); err == nil || blame.MatchString(err.Error()) {
					t.Errorf("the verification got %v, want an error that does not blame the archive", err)
				}
			})
		})
	}
}

func TestCorruptKeyHeaderIsNoWrongKey(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.stop()
		w.store.objects[w.list()[0].bases[0].name()][len(ageMagic+"v1\n-> ")] ^= 1
		w.refuse(Target{}, "corrupt")
	})
}

func TestVerifyPassesDuringPruning(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.config.BaseEvery = 20 * time.Second
		w.start()
		w.traffic(50)
		w.stop()
		c := w.list()[0]
		delete(w.store.objects, c.bases[0].name())
		w.store.intercept(func(string, string) error {
			delete(w.store.objects, c.bases[1].name())
			delete(w.store.objects, c.logs[0].name())
			return nil
		})
		w.expectIntact(1)
	})
}

func TestVerifyFailsExactlyIfTheNewestPointIsLost(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.config.BaseEvery = 12 * time.Second
		w.start()
		w.traffic(20)
		w.stop()
		bases := w.list()[0].bases
		w.store.objects[bases[0].name()][300] ^= 1
		report := w.verify()
		must(t, report.Failure)
		if len(report.Problems) != 1 {
			t.Errorf("got the problems %q, want the first base", report.Problems)
		}
		w.store.refuse("get", bases[1].name(), fs.ErrNotExist)
		wantError(t, w.verify().Failure, "missing")
	})
}
