package store

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// handleKeeper is a file system that keeps a second handle to each file, so that a test can modify
// the file after it is unlinked.
type handleKeeper struct {
	vfs.OS
	files []*os.File
}

func (k *handleKeeper) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := k.OS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	again, err := os.OpenFile(name, os.O_RDWR, 0)
	k.files = append(k.files, again)
	return f, errors.Join(err)
}

func TestPages(t *testing.T) {
	name := filepath.Join(t.TempDir(), "page")
	if err := os.WriteFile(name, []byte("left by an earlier process"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := NewPages(vfs.OS{}, name, nil)
	gone := func() {
		t.Helper()
		if _, err := os.Stat(name); !errors.Is(err, os.ErrNotExist) {
			t.Fatalf("Stat: got %v, want the file to be unlinked", err)
		}
	}
	gone()
	want := bytes.Repeat([]byte("0123456789abcde\n"), 50_000)
	page, err := p.Write(want)
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	gone()
	part, read := page.Part(16, 300_000), 0
	page.Guard(part, PageSum(want[16:300_000]), func() {
		read++
		if !bytes.Equal(part, want[16:300_000]) {
			t.Error("page content differs from the bytes written")
		}
	})
	if read != 1 || page.Len() != len(want) || p.Bytes() != int64(len(want)) {
		t.Fatalf("got %d reads, Len %d, Bytes %d; want one read and the size written", read, page.Len(), p.Bytes())
	}
	runtime.KeepAlive(page)
	part, page = nil, nil
	for end := time.Now().Add(time.Minute); p.Bytes() > 0; runtime.Gosched() {
		runtime.GC()
		if time.Now().After(end) {
			t.Fatal("the unreachable page was not released")
		}
	}
}

// TestFailedPageWriteLeavesNothing checks that a failure of any call leaves no page behind and does
// not affect the next Write.
func TestFailedPageWriteLeavesNothing(t *testing.T) {
	for _, op := range []vfs.Op{vfs.OpOpen, vfs.OpWrite, vfs.OpMap, vfs.OpClose, vfs.OpRemove} {
		mem := vfs.NewMem()
		p := NewPages(vfs.Faulty(mem, vfs.Rule{Op: op, Err: syscall.ENOSPC}), "/page", nil)
		if _, err := p.Write(make([]byte, 3*writeBuffer)); !errors.Is(err, syscall.ENOSPC) || p.Bytes() != 0 {
			t.Errorf("%s: %v, %d bytes", op, err, p.Bytes())
		}
		if _, err := p.Write(make([]byte, 10)); err != nil || p.Bytes() != 10 {
			t.Errorf("after %s: %v, %d bytes", op, err, p.Bytes())
		}
	}
}

// TestCorruptPageTerminatesProcess checks that a corrupt or unreadable page never reaches the
// reader.
func TestCorruptPageTerminatesProcess(t *testing.T) {
	for what, corruption := range map[string]func(*os.File) error{
		"checksum": func(f *os.File) error { _, err := f.WriteAt([]byte{1}, 5000); return err },
		"fault":    func(f *os.File) error { return f.Truncate(0) }, // causes SIGBUS, like a bad sector
	} {
		t.Run(what, func(t *testing.T) {
			files := &handleKeeper{}
			var reported error
			p := NewPages(files, filepath.Join(t.TempDir(), "page"), func(err error) { reported = err; panic(err) })
			b := make([]byte, 8192)
			page, err := p.Write(b)
			if errors.Is(err, errors.ErrUnsupported) {
				t.Skip(err)
			} else if err != nil {
				t.Fatal(err)
			}
			defer files.files[0].Close()
			if err := corruption(files.files[0]); err != nil {
				t.Fatal(err)
			}
			func() {
				defer func() { _ = recover() }()
				page.Guard(page.Part(4096, 8192), PageSum(b[4096:]), func() { t.Error("Guard called read on a corrupt page") })
			}()
			if reported == nil || !strings.Contains(reported.Error(), what) || !strings.Contains(reported.Error(), "restart") {
				t.Errorf("got %v, want an error that names the cause and advises a restart", reported)
			}
		})
	}
}
