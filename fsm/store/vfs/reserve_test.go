package vfs_test

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// TestReserve checks that a write resumes after ENOSPC until its file has used its share of the
// reserve.
func TestReserve(t *testing.T) {
	mem := vfs.NewMem()
	full := vfs.Faulty(mem)
	r, err := vfs.NewReserve(full, "reserve", 160)
	if err != nil || r.Missing() != 160 {
		t.Fatalf("NewReserve: %v; got Missing %d, want 160", err, r.Missing())
	}
	if err := r.Fill(); err != nil || r.Missing() != 0 {
		t.Fatalf("Fill: %v; got Missing %d, want 0", err, r.Missing())
	}
	open := func(name string) vfs.File {
		f, err := r.OpenFile(name, os.O_CREATE|os.O_RDWR, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	log, other := open("log"), open("other")
	full.Add(vfs.Rule{Op: vfs.OpWrite, Path: "log", Nth: 1, Count: 3, Short: 2, Err: syscall.ENOSPC})
	if n, err := log.WriteAt([]byte("123456789"), 0); n != 9 || err != nil {
		t.Fatalf("WriteAt: got %d, %v; want 9, nil", n, err)
	}
	var got [9]byte
	if _, err := log.ReadAt(got[:], 0); err != nil || string(got[:]) != "123456789" {
		t.Fatalf("%q, %v", got, err)
	}
	if r.Missing() != 30 {
		t.Errorf("after three failed writes: got Missing %d, want 30", r.Missing())
	}
	full.Add(vfs.Rule{Op: vfs.OpWrite, Count: -1, Err: syscall.ENOSPC})
	if _, err := log.Write([]byte("x")); !errors.Is(err, syscall.ENOSPC) || r.Missing() != 80 {
		t.Errorf("got %v and Missing %d, want ENOSPC and 80 (half the reserve)", err, r.Missing())
	}
	if _, err := other.Write([]byte("x")); !errors.Is(err, syscall.ENOSPC) || r.Missing() != 160 {
		t.Errorf("second file: got %v and Missing %d, want ENOSPC and 160", err, r.Missing())
	}
	again, err := vfs.NewReserve(mem, "reserve", 160)
	if err != nil || again.Missing() != 160 {
		t.Errorf("after a restart: got Missing %d, %v; want 160", again.Missing(), err)
	}
	if err := again.Fill(); err != nil || again.Missing() != 0 {
		t.Errorf("after Fill: got Missing %d, %v; want 0", again.Missing(), err)
	}
	if smaller, err := vfs.NewReserve(mem, "reserve", 50); err != nil || smaller.Missing() != 0 {
		t.Errorf("after lowering the size: got Missing %d, %v; want 0", smaller.Missing(), err)
	}
	if _, err := vfs.NewReserve(mem, "reserve", 0); err != nil {
		t.Error(err)
	}
	if _, err := mem.Stat("reserve"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("size 0: got %v, want the reserve file to be removed", err)
	}
}
