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
)

// tick is the unit of CPU time in /proc (USER_HZ), which is the same on all supported platforms.
const tick = 10 * time.Millisecond

// Field indexes in /proc/PID/stat, counted from the state field that follows the command name.
const (
	statUser     = 11
	statSystem   = 12
	statResident = 21 // in pages
)

func of(pid int) (Usage, error) {
	dir := "/proc/" + strconv.Itoa(pid)
	stat, err := os.ReadFile(dir + "/stat")
	if err != nil {
		return Usage{}, err
	}
	// The command name may contain spaces and parentheses.
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) <= statResident {
		return Usage{}, fmt.Errorf("%s/stat has %d fields", dir, len(fields))
	}
	var n [3]int64
	for i, field := range []int{statUser, statSystem, statResident} {
		if n[i], err = strconv.ParseInt(fields[field], 10, 64); err != nil {
			return Usage{}, err
		}
	}
	u := Usage{CPU: time.Duration(n[0]+n[1]) * tick, Resident: n[2] * int64(os.Getpagesize())}
	u.Written, err = readWriteBytes(dir + "/io")
	return u, err
}

// readWriteBytes returns the write_bytes counter from a /proc/PID/io file.
func readWriteBytes(file string) (int64, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		if number, found := strings.CutPrefix(line, "write_bytes: "); found {
			return strconv.ParseInt(strings.TrimSpace(number), 10, 64)
		}
	}
	return 0, fmt.Errorf("%s has no write_bytes", file)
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
