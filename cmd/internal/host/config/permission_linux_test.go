package config

import (
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

func TestUnreadableFileNamesTheUser(t *testing.T) {
	path := write(t, "password", "secret")
	if err := os.Chmod(path, 0); err != nil {
		t.Fatal(err)
	}
	s := parse(t, "--default-password-file", path)
	runtime.LockOSThread()      // never unlocked, so that the thread ends with the test
	_ = syscall.Setfsuid(65534) // root could read the file; this call has no effect for other users
	got := strings.Join(s.Problems(), "\n")
	_ = syscall.Setfsuid(os.Geteuid())
	for _, want := range []string{"permission denied", "runs as", "uid ", "LoadCredential="} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
