//go:build unix

package logstore

import (
	"os"
	"syscall"
	"testing"
)

func onDisk(t *testing.T, name string) int64 {
	t.Helper()
	info, err := os.Stat(name)
	must(t, err)
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		t.Skip("this system does not report a file's block count")
	}
	return st.Blocks * 512
}
