package logstore

import "testing"

func onDisk(t *testing.T, _ string) int64 {
	t.Skip("counting a file's blocks requires Unix")
	return 0
}
