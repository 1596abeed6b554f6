package cli

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"testing"
)

// TestHealthNeedsNoProxy: containers are given the one of their host, and ask 0.0.0.0, where they listen.
func TestHealthNeedsNoProxy(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer node.Close()
	_, port, _ := net.SplitHostPort(node.Listener.Addr().String())
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	asked := exec.Command(exe, "health", "--live", "--http", "0.0.0.0:"+port)
	asked.Env = append(os.Environ(), asProgram+"=1", "HTTP_PROXY=http://127.0.0.1:1", "NO_PROXY=")
	if out, err := asked.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
