package config

import "testing"

func TestHugePagesFollowTheBudget(t *testing.T) {
	for _, c := range []struct {
		memory, hugePages string
		want              int64
	}{
		{"100MiB", "auto", 0},
		{"400MiB", "auto", 100 << 20},
		{"64GiB", "auto", 1 << 30},
		{"64GiB", "0", 0},
		{"100MiB", "32MiB", 32 << 20},
	} {
		var s Serve
		_ = s.Memory.UnmarshalText([]byte(c.memory))
		_ = s.HugePages.UnmarshalText([]byte(c.hugePages))
		if got := s.hugeBytes(); got != c.want {
			t.Errorf("--memory %s --huge-pages %s: %d bytes, want %d", c.memory, c.hugePages, got, c.want)
		}
	}
}
