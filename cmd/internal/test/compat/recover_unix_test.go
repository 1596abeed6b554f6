//go:build unix

package compat

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// Only root can give files away. Any other user checks that its own files stay its own.
func TestRecoverKeepsTheOwner(t *testing.T) {
	uid, gid := os.Geteuid(), os.Getegid()
	if uid == 0 {
		uid, gid = 61234, 61235
	}
	for _, v := range variants[:2] {
		s := newSurvivor(t, "level-7", v)
		for _, name := range []string{"lock", "log", "log.db", "stable"} {
			check(t, os.RemoveAll(filepath.Join(s.dir, name)))
		}
		for name := range contents(t, s.dir) {
			check(t, os.Chown(name, uid, gid))
		}
		s.expectRecover(0, recovered, "--data-dir", s.dir, "--yes")
		for name := range contents(t, s.dir) {
			info, err := os.Stat(name)
			check(t, err)
			if owner := info.Sys().(*syscall.Stat_t); int(owner.Uid) != uid || int(owner.Gid) != gid {
				t.Errorf("%s belongs to %d:%d, want %d:%d", name, owner.Uid, owner.Gid, uid, gid)
			}
		}
	}
}
