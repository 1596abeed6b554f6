package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/server"
)

func TestCgroupsLimitMemory(t *testing.T) {
	machine, source := allowedMemory(t.TempDir())
	if machine == 0 || source != "the machine" {
		t.Fatalf("got a limit of %d bytes from %q, want the machine's memory", machine, source)
	}
	const MiB = 1 << 20
	for name, c := range map[string]struct {
		files map[string]string
		want  uint64
	}{
		"version 2, no limit":       {map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "max\n"}, machine},
		"version 2, in a container": {map[string]string{"proc/self/cgroup": "0::/../../x\n", "sys/fs/cgroup/memory.max": "67108864\n"}, 64 * MiB},
		"version 2, own group":      {map[string]string{"proc/self/cgroup": "0::/a.slice/b\n", "sys/fs/cgroup/a.slice/b/memory.max": "67108864\n", "sys/fs/cgroup/memory.max": "max\n"}, 64 * MiB},
		"version 2, parent group":   {map[string]string{"proc/self/cgroup": "0::/a.slice/b\n", "sys/fs/cgroup/a.slice/b/memory.max": "max\n", "sys/fs/cgroup/a.slice/memory.max": "33554432\n"}, 32 * MiB},
		"version 2, memory.high":    {map[string]string{"proc/self/cgroup": "0::/a\n", "sys/fs/cgroup/a/memory.max": "67108864\n", "sys/fs/cgroup/a/memory.high": "50331648\n"}, 48 * MiB},
		"version 1":                 {map[string]string{"proc/self/cgroup": "9:cpu,memory:/a\n3:pids:/b\n", "sys/fs/cgroup/memory/a/memory.limit_in_bytes": "67108864\n"}, 64 * MiB},
		"version 1, in a container": {map[string]string{"proc/self/cgroup": "9:memory:/docker/1\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "67108864\n"}, 64 * MiB},
		"version 1, hidden parent": {map[string]string{"proc/self/cgroup": "9:memory:/ecs/task/1\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
			"sys/fs/cgroup/memory/memory.stat": "cache 4096\nhierarchical_memory_limit 67108864\nhierarchical_memsw_limit 134217728\n"}, 64 * MiB},
		"version 1, no limit":       {map[string]string{"proc/self/cgroup": "9:memory:/\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n"}, machine},
		"more than the machine has": {map[string]string{"sys/fs/cgroup/memory.max": "1125899906842624\n"}, machine},
	} {
		root := t.TempDir()
		for file, text := range c.files {
			path := filepath.Join(root, file)
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got, source := allowedMemory(root); got != c.want {
			t.Errorf("%s: got a limit of %d bytes from %s, want %d", name, got, source, c.want)
		}
	}
}

func TestMemoryIsTheBudgetOfTheWholeNode(t *testing.T) {
	s := parse(t, "--memory", "128MiB")
	if p := s.Problems(); len(p) > 0 {
		t.Fatal(p)
	}
	if m := s.Config(nil, "").Memory; m != server.Divide(128<<20) || m.Live == 0 || m.Live >= 128<<20 {
		t.Errorf("unexpected split of a 128 MiB budget: %+v", m)
	}
	allowed, _ := allowedMemory("/")
	if m := parse(t).Config(nil, "").Memory; m.Live > allowed*memoryPercent/100 || m.Live < allowed/4 {
		t.Errorf("with a limit of %d bytes, the default budget for live data is %d", allowed, m.Live)
	}
	if p := parse(t, "--memory", "900TiB").Problems(); len(p) != 1 || !strings.Contains(p[0], "allows") {
		t.Errorf("budget above the limit: got problems %q, want one about the limit", p)
	}
}
