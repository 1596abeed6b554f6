package storage

import (
	"errors"
	"fmt"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/logstore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// The log in each case holds entries 3 to 10 of term 1.
func TestCheckLogAgainstSnapshot(t *testing.T) {
	for _, c := range []struct {
		name     string
		restored restoreResult
		want     string
	}{
		{"log overlaps the snapshot", restoreResult{index: 7, term: 1, newest: 7}, "3-10"},
		{"log starts right after the snapshot", restoreResult{index: 2, term: 1, newest: 2}, "3-10"},
		{"gap after the snapshot", restoreResult{index: 1, term: 1, newest: 1}, "missing"},
		{"log ends before the snapshot", restoreResult{index: 12, term: 1, newest: 12}, "0-0"},
		{"log conflicts with the snapshot", restoreResult{index: 7, term: 2, newest: 7}, "0-0"},
		{"newest snapshot unreadable, log covers it", restoreResult{index: 7, term: 1, newest: 10}, "3-10"},
		{"newest snapshot unreadable, log too short", restoreResult{index: 7, term: 1, newest: 11}, "missing"},
		{"newest snapshot unreadable, log conflicts", restoreResult{index: 7, term: 2, newest: 9}, "missing"},
	} {
		t.Run(c.name, func(t *testing.T) {
			files := vfs.NewMem()
			if err := errors.Join(files.MkdirAll("/log", 0o750), files.SyncDir("/")); err != nil {
				t.Fatal(err)
			}
			log, err := logstore.Open(logstore.Options{FS: files, Dir: "/log"})
			if err != nil {
				t.Fatal(err)
			}
			defer log.Close()
			for i := uint64(3); i <= 10; i++ {
				if err := log.StoreLog(&raft.Log{Index: i, Term: 1}); err != nil {
					t.Fatal(err)
				}
			}
			err = c.restored.checkLog(log)
			first, _ := log.FirstIndex()
			last, _ := log.LastIndex()
			got := fmt.Sprintf("%d-%d", first, last)
			if isLogCorruption(err) {
				got = "missing"
			} else if err != nil {
				t.Fatal(err)
			}
			if got != c.want {
				t.Errorf("got %s (%v), want %s", got, err, c.want)
			}
		})
	}
}
