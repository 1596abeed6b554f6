package api

import (
	"bytes"
	"os"
	"strings"
	"testing"
)

// The comment on fsm's stateOf explains the cost, and how to avoid it.
func TestOnlyFSMCompilesItsContainers(t *testing.T) {
	symbol := []byte(module + "fsm/internal/base/ordered.(*View[") // queues, vhosts and the state all reach it
	files := compiledPackages(t)
	if files[module+"fsm"] == "" {
		t.Fatal("fsm was not compiled")
	}
	for name, file := range files {
		if strings.HasPrefix(name, module+"fsm/internal/") {
			continue
		}
		archive, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := bytes.Contains(archive, symbol), name == module+"fsm"; got != want {
			t.Errorf("%s compiles the state's containers: got %t, want %t; see fsm's stateOf", name, got, want)
		}
	}
}
