package peer

import (
	"errors"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Every handshake reads the identity, and the file is rewritten every ten seconds, so reads must
// not wait for the disk.
func TestIdentityReadsDoNotWaitForWrites(t *testing.T) { synctest.Test(t, readsDuringWrite) }

func readsDuringWrite(t *testing.T) {
	disk := vfs.Faulty(vfs.NewMem())
	id, _, err := OpenIdentity(disk, "/data", "n1", nil)
	if err != nil {
		t.Fatal(err)
	}
	boot := [16]byte{1}
	_, _, joined := id.AdoptCluster("c1")
	_, seen := id.ObserveBoot("n2", 1, boot)
	if err := errors.Join(joined, seen); err != nil {
		t.Fatal(err)
	}
	answer, written := make(chan struct{}), make(chan error, 1)
	disk.Add(vfs.Rule{Op: vfs.OpSync, Path: "identity.tmp", Count: 1, Hang: answer})
	go func() { written <- id.Update(func(v *Record) { v.Boots++ }) }()
	synctest.Wait() // until the update holds the lock
	read := make(chan struct{})
	go func() {
		defer close(read)
		id.Get()
		_, _, _ = id.AdoptCluster("c1")
		_, _ = id.ObserveBoot("n2", 1, boot)
		_, _ = id.ObserveBoot("n2", 5, boot) // raised by the same process
	}()
	select {
	case <-read:
	case <-time.After(time.Minute):
		t.Error("reads blocked on the identity write")
	}
	close(answer)
	if err := <-written; err != nil {
		t.Error(err)
	}
	if known, err := id.ObserveBoot("n2", 3, [16]byte{2}); known != 5 || err != nil {
		t.Errorf("a restarted old copy got boot counter %d (%v), want the unstored 5", known, err)
	}
	if err := id.StoreBoots(); err != nil || id.Get().Peers["n2"].Boots != 5 {
		t.Errorf("got stored boots %v (%v), want 5", id.Get().Peers, err)
	}
	<-read
}

func TestOpenIdentityRejectsCorruptOrForeignFile(t *testing.T) {
	disk := vfs.NewMem()
	id, isNew, err := OpenIdentity(disk, "/data", "n1", nil)
	if err != nil || !isNew {
		t.Fatal(isNew, err)
	}
	disk.Crash(nil)
	again, isNew, err := OpenIdentity(disk, "/data", "", nil)
	if err != nil || isNew || again.ServerID() != id.ServerID() || again.Get().Boots != 2 {
		t.Fatalf("after a crash: %+v, %v", again, err)
	}
	if _, _, err := OpenIdentity(disk, "/data", "n2", nil); err == nil {
		t.Error("opened another node's data directory")
	}
	if err := vfs.FlipBit(disk, "/data/identity", 8*40); err != nil {
		t.Fatal(err)
	}
	if _, _, err := OpenIdentity(disk, "/data", "n1", nil); err == nil || !strings.Contains(err.Error(), "corrupt") {
		t.Error(err)
	}
	if _, err := disk.OpenFile("/data/identity", os.O_RDONLY, 0); err != nil {
		t.Error("the corrupt file was removed:", err)
	}
}

func FuzzDecodeIdentity(f *testing.F) {
	body := `{"NodeID":"n1","Incarnation":"1","Boots":1}`
	f.Add([]byte(identityHeader + checksum([]byte(body)) + "\n" + body))
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"))
	f.Fuzz(func(t *testing.T, data []byte) { _, _ = decodeIdentity(data) })
}

// The keys that a recovery adds to the identity file stay readable.
func TestRecoveryFixtures(t *testing.T) {
	const recovered = "3fa81c07-1-9be04"
	if v, err := ReadIdentity(vfs.OS{}, "testdata/recovering"); err != nil || !v.Recovering || v.ClusterID != recovered {
		t.Errorf("got %+v and error %v, want an unfinished recovery", v, err)
	}
	if v, err := ReadIdentity(vfs.OS{}, "testdata/superseded"); err != nil || v.SupersededBy != recovered {
		t.Errorf("got %+v and error %v, want a former member", v, err)
	}
}
