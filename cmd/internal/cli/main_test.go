package cli

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"
)

// asProgram is the environment variable that makes the test binary act as warren, so that tests can
// run real processes.
const asProgram = "TEST_BINARY_IS_THE_PROGRAM"

// openFiles is the environment variable that limits the child's number of open files.
const openFiles = "TEST_OPEN_FILES"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		if n, err := strconv.ParseUint(os.Getenv(openFiles), 10, 64); err == nil {
			if err := limitOpenFiles(n); err != nil {
				panic(err)
			}
		}
		os.Exit(MainAs(os.Args[0], os.Args[1:], Streams{os.Stdin, os.Stdout, os.Stderr}))
	}
	goleak.VerifyTestMain(m)
}

// warren runs a command in this process and returns its output. It fails the test if the command
// fails.
func warren(t *testing.T, stdin string, args ...string) string {
	t.Helper()
	out, failure, status := try(stdin, args...)
	if status != 0 {
		t.Fatalf("warren %s: status %d: %s", strings.Join(args, " "), status, failure)
	}
	return out
}

func try(stdin string, args ...string) (out, failure string, status int) {
	var o, e bytes.Buffer
	status = Main(args, Streams{strings.NewReader(stdin), &o, &e})
	return o.String(), e.String(), status
}

// process is a node running as a child process.
type process struct {
	t      *testing.T
	cmd    *exec.Cmd
	native string
	amqp   string
	http   string
	stderr *bytes.Buffer // read only after the process has exited
}

var listening = regexp.MustCompile(`native ([^,\s]+), amqp (\S+), http (\S+), raft`)

func startNode(t *testing.T, args ...string) *process {
	t.Helper()
	stderr := &bytes.Buffer{}
	p := startNodeWithStderr(t, stderr, args...)
	p.stderr = stderr
	return p
}

// startNodeWithStderr is like startNode, but sends standard error to the given writer.
func startNodeWithStderr(t *testing.T, stderr io.Writer, args ...string) *process {
	t.Helper()
	exe, err := os.Executable()
	must(t, err)
	p := &process{t: t}
	p.cmd = exec.Command(exe, append([]string{"serve"}, args...)...)
	p.cmd.Env = append(os.Environ(), asProgram+"=1")
	p.cmd.Stderr = stderr
	stdout, err := p.cmd.StdoutPipe()
	must(t, err)
	must(t, p.cmd.Start())
	t.Cleanup(func() { _ = p.cmd.Process.Kill(); _ = p.cmd.Wait() })
	line, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		_ = p.cmd.Wait()
		t.Fatalf("the node did not start: %v: %v", err, stderr)
	}
	go io.Copy(io.Discard, stdout)
	found := listening.FindStringSubmatch(line)
	if found == nil {
		t.Fatalf("unexpected first line %q", line)
	}
	p.native, p.amqp, p.http = found[1], found[2], found[3]
	return p
}

// stop sends SIGTERM to the node and returns its exit status.
func (p *process) stop() int {
	p.t.Helper()
	must(p.t, p.cmd.Process.Signal(syscall.SIGTERM))
	ended := make(chan struct{})
	go func() { defer close(ended); _ = p.cmd.Wait() }()
	select {
	case <-ended:
	case <-time.After(time.Minute):
		p.t.Fatal("the node did not stop")
	}
	return p.cmd.ProcessState.ExitCode()
}

func anyPorts(dir string) []string {
	args := []string{"--data-dir", dir, "--log-level", "warn", "--disk-timeout", "1m"}
	for _, kind := range []string{"native", "amqp", "http", "raft", "gossip"} {
		args = append(args, fmt.Sprintf("--%s-addr=127.0.0.1:0", kind))
	}
	return args
}
