//go:build (deploy || kubernetes) && linux

package deploy

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

const (
	repository = "../../../.."

	// patience limits every wait.
	patience = 2 * time.Minute
)

// output runs a command and returns its standard output. The error includes its standard error.
func output(cmd *exec.Cmd) (string, error) {
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return stdout.String(), fmt.Errorf("%s: %w\n%s%s", strings.Join(cmd.Args, " "), err, &stdout, &stderr)
	}
	return stdout.String(), nil
}

func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := output(exec.Command(program, args...))
	check(t, err)
	return out
}

var check = proctest.Must

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want an error with %q", err, text)
	}
}

var (
	poller     = proctest.Poller{Timeout: patience, Interval: 200 * time.Millisecond}
	eventually = poller.Eventually
)

const chart = repository + "/deploy/helm/warren"

// quick are values with which Helm generates no certificate.
var quick = []string{"--set", "tls.enabled=false,clusterTLS.existingSecret=nodes"}

func template(flags ...string) (string, error) {
	return output(exec.Command("helm", append([]string{"template", "warren", chart}, flags...)...))
}

// valuesFile does not use t.TempDir, whose name may have a comma, at which Helm splits it. The
// temporary directory is removed after all tests.
func valuesFile(t *testing.T, text string) (flags []string) {
	f, err := os.CreateTemp("", "values")
	check(t, err)
	_, err = f.WriteString(text)
	check(t, err)
	check(t, f.Close())
	return []string{"--values", f.Name()}
}
