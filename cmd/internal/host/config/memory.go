package config

import (
	"fmt"
	"math"
	"os"
	"path"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
)

// memoryPercent is the node's default memory budget, as a percentage of the machine or cgroup
// memory limit.
const memoryPercent = 60

// budget returns the node's total memory budget in bytes, or 0 if it is neither set nor detectable.
func (s *Serve) budget() uint64 {
	if s.Memory.Bytes > 0 {
		return uint64(s.Memory.Bytes)
	}
	allowed, _ := allowedMemory("/")
	return max(allowed/100*memoryPercent, min(minMemory, allowed))
}

// programBytes estimates the memory, mostly code, that the operating system charges to the process
// but the Go runtime does not count. The estimate is capped at 1/programDivisor of the budget.
const (
	programBytes   = 32 << 20
	programDivisor = 4
)

// LimitMemory sets the Go runtime's memory limit so that the process stays within the budget. A
// lower GOMEMLIMIT takes precedence.
func (s *Serve) LimitMemory() {
	budget := s.budget()
	if limit := budget - min(programBytes, budget/programDivisor); limit > 0 && limit < uint64(debug.SetMemoryLimit(-1)) {
		debug.SetMemoryLimit(int64(limit))
	}
}

// checkMemory rejects a budget above the machine or cgroup limit, which would get the process
// killed.
func (s *Serve) checkMemory(c *check) {
	if s.Memory.problem == "" && s.Memory.Bytes == 0 {
		return
	}
	c.size("memory", s.Memory, minMemory, 1<<50)
	if allowed, source := allowedMemory("/"); allowed > 0 && uint64(s.Memory.Bytes) > allowed {
		c.add("memory", "%d MiB exceeds the %d MiB that %s allows; the operating system would kill the process", s.Memory.Bytes>>20, allowed>>20, source)
	}
}

// TotalMemory returns the memory of the machine or container in bytes, or 0 if it is unknown.
func TotalMemory() uint64 {
	allowed, _ := allowedMemory("/")
	return allowed
}

// allowedMemory returns the smallest of the machine's memory and the process's cgroup (v1 or v2)
// limits, and the source of that limit. It returns 0 if the limit is unknown. root is "/" except in
// tests.
func allowedMemory(root string) (allowed uint64, source string) {
	allowed, source = math.MaxUint64, ""
	if total, err := physicalMemory(); err == nil {
		allowed, source = total, "the machine"
	}
	for _, file := range limitFiles(root) {
		if limit := readLimit(file); limit > 0 && limit < allowed {
			allowed, source = limit, fmt.Sprintf("the cgroup (%s)", file)
		}
	}
	if source == "" {
		return 0, ""
	}
	return allowed, source
}

// readLimit returns the bytes that a cgroup's file allows, or 0. In cgroup v1, memory.stat includes
// the limits of ancestors that a container cannot see, such as that of an Amazon ECS task.
func readLimit(file string) uint64 {
	content, _ := os.ReadFile(file)
	text := string(content)
	if filepath.Base(file) == "memory.stat" {
		_, text, _ = strings.Cut(text, "hierarchical_memory_limit ")
		text, _, _ = strings.Cut(text, "\n")
	}
	limit, _ := strconv.ParseUint(strings.TrimSpace(text), 10, 64)
	return limit
}

// limitFiles returns the memory limit files of the process's cgroup and all its ancestors. Inside a
// container the cgroup's own path may not be visible; the root files then hold the container's
// limit.
func limitFiles(root string) (files []string) {
	dirs := []struct {
		mount string
		names []string
	}{{"sys/fs/cgroup", []string{"memory.max", "memory.high"}}, {"sys/fs/cgroup/memory", []string{"memory.limit_in_bytes", "memory.stat"}}}
	groups, _ := os.ReadFile(filepath.Join(root, "proc/self/cgroup"))
	for _, d := range dirs {
		group := "/"
		// Each line is id:controllers:path. For cgroup v2, the controller list is empty.
		for _, line := range strings.Split(string(groups), "\n") {
			if parts := strings.SplitN(line, ":", 3); len(parts) == 3 && (d.mount == "sys/fs/cgroup" && parts[1] == "" || hasController(parts[1])) {
				group = path.Clean("/" + parts[2])
			}
		}
		for ; ; group = path.Dir(group) {
			for _, name := range d.names {
				files = append(files, filepath.Join(root, d.mount, group, name))
			}
			if group == "/" {
				break
			}
		}
	}
	return files
}

func hasController(list string) bool {
	for _, c := range strings.Split(list, ",") {
		if c == "memory" {
			return true
		}
	}
	return false
}
