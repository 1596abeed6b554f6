package cli

import (
	"bufio"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestLogOfAFirstStartAndAStop(t *testing.T) {
	for _, signal := range []os.Signal{os.Interrupt, syscall.SIGTERM} {
		node := startNode(t, append(anyPorts(t.TempDir()), "--log-level=info")...)
		warren(t, "", "declare", "queue", "q", "--servers", node.native, "--timeout=1m")
		must(t, node.cmd.Process.Signal(signal))
		if err := node.cmd.Wait(); err != nil {
			t.Error(err)
		}
		for _, want := range []string{"raised the cluster feature level", `"stopping the node" reason="` + signal.String(), "node stopped"} {
			if log := node.stderr.String(); strings.Count(log, want) != 1 {
				t.Errorf("want %s once in:\n%s", want, log)
			}
		}
	}
}

func TestForeignBindAddressIsBlamed(t *testing.T) {
	_, failure, status := try("", "serve", "--data-dir", t.TempDir(), "--bind", "192.0.2.1")
	if status == 0 || !strings.Contains(failure, "--bind: cannot listen on 192.0.2.1") || strings.Contains(failure, "-addr") {
		t.Errorf("status %d: %s", status, failure)
	}
}

// firstLines runs a command until it has written a line that contains last, and returns its output.
func firstLines(t *testing.T, last string, args ...string) (lines []string) {
	t.Helper()
	exe, err := os.Executable()
	must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	cmd := exec.CommandContext(ctx, exe, args...)
	cmd.Env = append(os.Environ(), asProgram+"=1", "WARREN_LOG_FORMAT=json")
	out, err := cmd.StdoutPipe()
	must(t, err)
	cmd.Stderr = cmd.Stdout
	must(t, cmd.Start())
	defer func() { cancel(); _ = cmd.Wait() }()
	for scanner := bufio.NewScanner(out); scanner.Scan(); {
		if lines = append(lines, scanner.Text()); strings.Contains(scanner.Text(), last) {
			return lines
		}
	}
	t.Fatalf("no line has %q: %q", last, lines)
	return nil
}

func TestJSONLogHasNoPlainLines(t *testing.T) {
	node := startNode(t, anyPorts(t.TempDir())...)
	for last, args := range map[string][]string{
		"listens: native": append([]string{"serve"}, anyPorts(t.TempDir())...),
		"stored a base": {"archive", "run", "--servers", node.native, "--to", t.TempDir(), "--state-dir", t.TempDir(),
			"--no-encryption"},
	} {
		for _, line := range firstLines(t, last, args...) {
			if !json.Valid([]byte(line)) {
				t.Errorf("warren %s wrote %q", args[0], line)
			}
		}
	}
}
