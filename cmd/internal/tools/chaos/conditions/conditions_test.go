package conditions

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

func TestApplyInjectsDiskAndClockFaults(t *testing.T) {
	dir := t.TempDir()
	conditionsFile := File(filepath.Join(dir, "conditions"))
	var config server.Config
	conditionsFile.Apply(&config)
	set := func(c Conditions) {
		t.Helper()
		if err := conditionsFile.Set(c); err != nil {
			t.Fatal(err)
		}
	}
	if offset := config.Broker.ClockError(); offset != 0 {
		t.Errorf("got clock offset %v without a conditions file, want 0", offset)
	}
	set(Conditions{Clock: -time.Hour, Fails: vfs.OpWrite, In: "log"})
	if offset := config.Broker.ClockError(); offset != -time.Hour {
		t.Errorf("got clock offset %v, want -1h", offset)
	}
	for name, want := range map[string]string{"log": "ab", "other": "abcd"} {
		file, err := config.Cluster.Files.OpenFile(filepath.Join(dir, name), os.O_CREATE|os.O_RDWR, 0o644)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		_, err = file.Write([]byte("abcd"))
		if got, _ := os.ReadFile(file.Name()); string(got) != want || (want != "abcd") != errors.Is(err, syscall.EIO) {
			t.Errorf("write to %s: got content %q and error %v", name, got, err)
		}
	}
	set(Conditions{Hangs: true})
	returned := make(chan error, 1)
	go func() { returned <- config.Cluster.Files.SyncDir(dir) }()
	select {
	case <-returned:
		t.Error("SyncDir returned while the disk was hung")
	case <-time.After(5 * pollInterval):
	}
	set(Conditions{})
	if err := <-returned; err != nil {
		t.Errorf("SyncDir after the hang ended: %v", err)
	}
}
