package fsm

import (
	"bytes"
	"os"
	"testing"
)

// Each golden file is the export in a backup of feature level 18, with groups and held links. Later
// releases must be able to load and to restore it, so it is never written again.
func TestSharedBackupGolden(t *testing.T) {
	checkSharedBackup(t, "testdata/shared-backup.golden")
	checkSharedBackup(t, "testdata/shared-backup-checksums.golden")
}

func checkSharedBackup(t *testing.T, name string) {
	if _, err := os.Stat(name); *update && err != nil {
		m := sharingState(t)
		applyNextEntry(t, 1, 1000, []Command{PutUpstream{Vhost: 1, Name: "u", Value: `{"uri":"amqp://"}`}}, m)
		stateOf(m).parameters.HoldLinks(true)
		must(t, os.WriteFile(name, backupOf(t, m), 0o644))
	}
	backup, err := os.ReadFile(name)
	replaced := New(Options{})
	must(t, err, replaced.Replace(bytes.NewReader(backup)))
	for _, m := range []*Machine{replaced, restoreLogged(t, backup).Machine} {
		v, _ := m.Vhost("/")
		for _, name := range []string{"retry", "log"} {
			q, _ := m.Queue(v.Number, name)
			if msg, _, err := m.Get(q.Number, q.Next-1); err != nil || len(msg.Body) != 1<<10 || !m.LinksHeld() {
				t.Errorf("%s: a body of %d bytes, error %v, links held: %t", name, len(msg.Body), err, m.LinksHeld())
			}
		}
	}
}
