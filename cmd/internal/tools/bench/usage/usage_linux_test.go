package usage

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestUsageOfOwnProcess(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	pids, err := Listeners([]string{listener.Addr().String()})
	if err != nil || !slices.Equal(pids, []int{os.Getpid()}) {
		t.Fatalf("got listeners %v, %v; want this process, %d", pids, err, os.Getpid())
	}
	before, err := Of(pids)
	if err != nil || before.Processes != 1 || before.Resident < 1<<20 {
		t.Fatalf("%+v, %v", before, err)
	}
	for limit := time.Now().Add(time.Minute); ; {
		after, err := Of(pids)
		if err != nil {
			t.Fatal(err)
		}
		if after.CPU >= before.CPU+20*time.Millisecond {
			break
		}
		if time.Now().After(limit) {
			t.Fatalf("CPU time did not grow in a minute: got %+v, started at %+v", after, before)
		}
	}
}

func TestListenersFailsForUnknownAddress(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := listener.Addr().String()
	listener.Close()
	for _, address := range []string{address, "192.0.2.1:5672"} {
		if pids, err := Listeners([]string{address}); err == nil {
			t.Errorf("got listeners %v at %s, want an error", pids, address)
		}
	}
}

func TestPeakOutlastsMemoryUntilReset(t *testing.T) {
	const size = 32 << 20
	memory, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE|unix.MAP_POPULATE)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.Munmap(memory); err != nil {
		t.Fatal(err)
	}
	before, errBefore := Peak(os.Getpid())
	errReset := ResetPeak(os.Getpid())
	after, errAfter := Peak(os.Getpid())
	if err := errors.Join(errBefore, errReset, errAfter); err != nil || before-after < size/2 {
		t.Errorf("the peak went from %d to %d, want %d bytes less (error: %v)", before, after, size, err)
	}
}

func TestReadCounter(t *testing.T) {
	file := filepath.Join(t.TempDir(), "io")
	for text, want := range map[string]int64{"wchar: 5\nwrite_bytes: 4096\ncancelled_write_bytes: 7\n": 4096, "wchar: 5\n": 0} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if n, err := readCounter(file, "write_bytes:"); n != want || (err == nil) != (want > 0) {
			t.Errorf("%q: %d, %v", text, n, err)
		}
	}
}
