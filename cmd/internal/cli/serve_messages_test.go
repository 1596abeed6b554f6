package cli

import (
	"os"
	"strings"
	"syscall"
	"testing"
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
