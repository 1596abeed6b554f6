package usage

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// statResident is the index of the resident set size, in pages, in /proc/PID/stat. It counts from
// the state field that follows the command name.
const statResident = 21

func procFile(pid int, name string) string { return "/proc/" + strconv.Itoa(pid) + "/" + name }

func of(pid int) (Usage, error) {
	stat, err := os.ReadFile(procFile(pid, "stat"))
	if err != nil {
		return Usage{}, err
	}
	// The command name may contain spaces and parentheses.
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) <= statResident {
		return Usage{}, fmt.Errorf("%s has %d fields", procFile(pid, "stat"), len(fields))
	}
	pages, err := strconv.ParseInt(fields[statResident], 10, 64)
	if err != nil {
		return Usage{}, err
	}
	u := Usage{Resident: pages * int64(os.Getpagesize())}
	if u.CPU, err = cpuTime(pid); err != nil {
		return Usage{}, err
	}
	u.Written, err = readCounter(procFile(pid, "io"), "write_bytes:")
	return u, err
}

// cpuTime reads a process's CPU clock. The times in /proc have a resolution of only 10 ms.
func cpuTime(pid int) (time.Duration, error) {
	clock := int32(^pid<<3 | 2) // the ID that clock_getcpuclockid(3) returns
	var t unix.Timespec
	if err := unix.ClockGettime(clock, &t); err != nil {
		return 0, fmt.Errorf("read the CPU clock: %w", err)
	}
	return time.Duration(t.Nano()), nil
}

func peak(pid int) (int64, error) {
	kib, err := readCounter(procFile(pid, "status"), "VmHWM:")
	return kib << 10, err
}

func resetPeak(pid int) error { return os.WriteFile(procFile(pid, "clear_refs"), []byte("5"), 0) }

// readCounter returns the number that follows a label at the start of a line.
func readCounter(file, label string) (int64, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] == label {
			return strconv.ParseInt(fields[1], 10, 64)
		}
	}
	return 0, fmt.Errorf("%s has no line %q", file, label)
}

// listeners finds the sockets that listen on the ports, and then the processes that own them.
func listeners(ports map[uint16]bool) ([]int, error) {
	sockets := map[string]uint16{} // keyed by the link target in /proc/PID/fd
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		if err := addListeningSockets(table, ports, sockets); err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
	}
	processes, err := filepath.Glob("/proc/[0-9]*")
	if err != nil {
		return nil, err
	}
	var pids []int
	found := map[uint16]bool{}
	for _, dir := range processes {
		files, _ := os.ReadDir(dir + "/fd") // fails for other users' and exited processes
		listens := false
		for _, file := range files {
			name, _ := os.Readlink(dir + "/fd/" + file.Name())
			if port, ok := sockets[name]; ok {
				found[port], listens = true, true
			}
		}
		if pid, err := strconv.Atoi(filepath.Base(dir)); listens && err == nil {
			pids = append(pids, pid)
		}
	}
	for port := range ports {
		if !found[port] {
			return nil, fmt.Errorf("no visible process listens on port %d", port)
		}
	}
	return pids, nil
}

// addListeningSockets adds to sockets each entry of a /proc/net table that listens on one of the
// ports.
func addListeningSockets(table string, ports map[uint16]bool, sockets map[string]uint16) error {
	const local, state, inode, listen = 1, 3, 9, "0A" // column indexes and the LISTEN state
	file, err := os.Open(table)
	if err != nil {
		return err
	}
	defer file.Close()
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) <= inode || fields[state] != listen {
			continue
		}
		_, hex, _ := strings.Cut(fields[local], ":")
		port, err := strconv.ParseUint(hex, 16, 16)
		if err == nil && ports[uint16(port)] {
			sockets["socket:["+fields[inode]+"]"] = uint16(port)
		}
	}
	return lines.Err()
}
