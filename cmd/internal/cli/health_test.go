package cli

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"testing"
)

// The health command must ignore proxy settings, because containers inherit them from their host
// and check health at the listen address 0.0.0.0.
func TestHealthIgnoresProxy(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer node.Close()
	_, port, _ := net.SplitHostPort(node.Listener.Addr().String())
	exe, err := os.Executable()
	must(t, err)
	cmd := exec.Command(exe, "health", "--live", "--http", "0.0.0.0:"+port)
	cmd.Env = append(os.Environ(), asProgram+"=1", "HTTP_PROXY=http://127.0.0.1:1", "NO_PROXY=")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
