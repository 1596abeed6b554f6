package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cmd/internal/cli"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// survivor is an unpacked fixture whose node is quarantined, and so needs a recovery.
type survivor struct {
	t      *testing.T
	dir    string
	answer string // standard input of warren recover
	record
}

func newSurvivor(t *testing.T, fixture string, v variant) *survivor {
	archive, err := os.ReadFile(v.path(fixture))
	check(t, err)
	root := unpack(t, archive)
	s := &survivor{t: t, dir: filepath.Join(root, dataDir)}
	encoded, err := os.ReadFile(filepath.Join(root, recordFile))
	check(t, err)
	check(t, json.Unmarshal(encoded, &s.record))
	s.setIdentity(`"Quarantined":"lost its vote\u001b[2J"`)
	return s
}

// setIdentity appends a field to the identity file, which overrides an earlier one of that name.
func (s *survivor) setIdentity(field string) {
	name := filepath.Join(s.dir, "identity")
	content, err := os.ReadFile(name)
	check(s.t, err)
	_, body, _ := strings.Cut(string(content), "\n")
	body = strings.TrimSuffix(body, "}") + "," + field + "}"
	sum := crc32.Checksum([]byte(body), crc32.MakeTable(crc32.Castagnoli))
	check(s.t, os.WriteFile(name, fmt.Appendf(nil, "warren identity 1 %08x\n%s", sum, body), 0o644))
}

// contents returns the size and modification time of everything under dir.
func contents(t *testing.T, dir string) map[string]string {
	found := map[string]string{}
	check(t, filepath.Walk(dir, func(name string, info fs.FileInfo, err error) error {
		if err == nil {
			found[name] = fmt.Sprint(info.Size(), info.ModTime())
		}
		return err
	}))
	return found
}

// expectRecover runs warren recover. Only if want says that it recovered may anything
// beside or in the data directory change.
func (s *survivor) expectRecover(status int, want string, args ...string) string {
	s.t.Helper()
	before := contents(s.t, filepath.Dir(s.dir))
	var out bytes.Buffer
	got := cli.Main(append([]string{"recover"}, args...), cli.Streams{In: strings.NewReader(s.answer), Out: &out, Err: &out})
	if got != status || !strings.Contains(out.String(), want) || strings.Contains(out.String(), "\x1b") {
		s.t.Fatalf("%v: status %d, want %d and %q in:\n%s", args, got, status, want, &out)
	}
	if changed := !maps.Equal(before, contents(s.t, filepath.Dir(s.dir))); changed != (want == recovered) {
		s.t.Fatalf("%v: files changed: %t; output:\n%s", args, changed, &out)
	}
	return out.String()
}

const recovered = "recovered as cluster"

// expectAllState starts the node and checks that clients find the fixture's objects.
func (s *survivor) expectAllState(v variant) {
	synctest.Test(s.t, func(t *testing.T) {
		<-time.After(time.Until(s.Written.Add(time.Minute)))
		n := open(t, s.dir, v)
		n.serve()
		s.Objects.omitHeldExpiry()
		observe(t, n.endpoint).expect(t, "after the recovery", s.Objects)
		if _, seen := n.Broker().Self(); seen != s.ClusterID || n.Node().ClusterID() == s.ClusterID || n.Node().Quarantined() {
			t.Errorf("clients see cluster %s and nodes %s, want %s only for clients; quarantined: %t",
				seen, n.Node().ClusterID(), s.ClusterID, n.Node().Quarantined())
		}
	})
}

func TestFirstReleaseFixturesCanBeRecovered(t *testing.T) {
	for _, v := range variants {
		t.Run(v.name, func(t *testing.T) {
			t.Parallel()
			s := newSurvivor(t, "a4ee144", v)
			check(t, os.RemoveAll(filepath.Join(s.dir, "stable")))
			s.expectRecover(0, "cluster:     "+s.ClusterID, "--data-dir", s.dir, "--dry-run", "--yes")
			s.expectRecover(0, "--no-links", "--data-dir", s.dir, "--dry-run")
			s.expectRecover(2, "confirm it with --yes", "--data-dir", s.dir)
			s.answer = "no\n"
			s.expectRecover(1, "cancelled", "--data-dir", s.dir)
			s.answer = "Yes\r\n"
			s.expectRecover(0, recovered, "--data-dir", s.dir)
			s.expectRecover(0, "nothing to recover", "--data-dir", s.dir, "--yes")
			s.expectRecover(0, "--no-links", "--data-dir", s.dir, "--yes")
			s.expectAllState(v)
		})
	}
}

func TestRecoverFindsOrRefusesTheDirectory(t *testing.T) {
	s := newSurvivor(t, "level-7", variants[0])
	beside := func(name string) string { return filepath.Join(filepath.Dir(s.dir), name) }
	check(t, os.Mkdir(beside("empty"), 0o755))
	check(t, os.WriteFile(beside("good.toml"), fmt.Appendf(nil, "data-dir = %q\ntls-dir = 'missing'\n", s.dir), 0o644))
	check(t, os.WriteFile(beside("bad.toml"), []byte("data-dri = 'x'\n"), 0o644))
	s.expectRecover(1, "does not exist", "--yes", "--data-dir", beside("missing"))
	s.expectRecover(1, "is empty", "--yes", "--data-dir", beside("empty"))
	s.expectRecover(1, "has no identity file", "--yes", "--data-dir", beside("."))
	s.expectRecover(2, "must not be empty", "--yes", "--data-dir=")
	s.expectRecover(2, "unknown setting", "--yes", "--config", beside("bad.toml"))
	s.expectRecover(2, "--config", "--yes", "--config", beside("missing.toml"))
	s.expectRecover(0, "dry run", "--dry-run", "--config", beside("good.toml"))

	t.Setenv("WARREN_DATA_DIR", s.dir)
	lock, err := vfs.OS{}.Lock(filepath.Join(s.dir, "lock"))
	check(t, err)
	s.expectRecover(1, "stop the node first", "--yes")
	check(t, lock.Close())
	s.setIdentity(`"FeatureLevel":999`)
	s.expectRecover(1, "newer release", "--yes")
}

func TestRecoverReportsCorruption(t *testing.T) {
	t.Parallel()
	// messageFiles returns the message files of both snapshots, or of the newer one.
	messageFiles := func(s *survivor, snapshot string) []string {
		names, err := filepath.Glob(filepath.Join(s.dir, "snapshots", snapshot, "files", "*.messages"))
		if err != nil || len(names) == 0 {
			t.Fatalf("no message files: %v", err)
		}
		return names
	}
	t.Run("missing message file", func(t *testing.T) {
		s := newSurvivor(t, "level-7", variants[0])
		check(t, os.Remove(messageFiles(s, fmt.Sprintf("*-%d-*-*", s.SnapshotIndex))[0]))
		if out := s.expectRecover(0, recovered, "--data-dir", s.dir, "--yes"); !strings.Contains(out, "the file is missing") {
			t.Errorf("the file is not reported:\n%s", out)
		}
		s.expectAllState(variants[0])
	})
	t.Run("no intact snapshot", func(t *testing.T) {
		s := newSurvivor(t, "level-7", variants[0])
		for _, name := range append(messageFiles(s, "*"), filepath.Join(s.dir, "log")) {
			check(t, os.RemoveAll(name))
		}
		s.expectRecover(1, "no usable data", "--data-dir", s.dir, "--yes")
	})
	t.Run("corrupt message", func(t *testing.T) {
		s := newSurvivor(t, "level-7", variants[0])
		for _, name := range messageFiles(s, fmt.Sprintf("*-%d-*-*", s.SnapshotIndex)) {
			check(t, vfs.FlipBit(vfs.OS{}, name, 8*50))
		}
		s.expectRecover(0, "has a corrupt message", "--data-dir", s.dir, "--dry-run")
	})
	t.Run("corrupt bolt log", func(t *testing.T) {
		s := newSurvivor(t, "level-7", variants[1])
		check(t, os.Truncate(filepath.Join(s.dir, "log.db"), 20_000))
		s.expectRecover(0, fmt.Sprintf("ALL changes after index %d are lost", s.SnapshotIndex), "--data-dir", s.dir, "--dry-run")
		s.expectRecover(0, recovered, "--data-dir", s.dir, "--yes")
		s.expectRecover(0, "nothing to recover", "--data-dir", s.dir, "--yes")
	})
}
