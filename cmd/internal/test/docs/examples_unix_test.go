//go:build unix

package docs

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/cli"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// commandTimeout bounds each example and each wait for a node.
const commandTimeout = 2 * time.Minute

// asWarren is the environment variable that makes the test binary act as the warren command.
const asWarren = "DOCS_TEST_AS_WARREN"

func TestMain(m *testing.M) {
	if os.Getenv(asWarren) != "" {
		os.Exit(cli.Main(os.Args[1:], cli.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}))
	}
	os.Exit(m.Run())
}

func TestExamplesRun(t *testing.T) {
	pages := readFiles(t, ".md")
	if len(commands(pages["README.md"], "sh")) == 0 || slices.ContainsFunc(commands(pages["README.md"], ""), isWarren) {
		t.Error("every warren command in the README must be in an sh block")
	}
	for name, page := range pages {
		examples := commands(page, "sh")
		if len(examples) == 0 {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShell(t)
			if !isServe(examples[0]) {
				s.startNode("warren serve")
			}
			for _, block := range codeBlock.FindAllStringSubmatch(page, -1) {
				for _, command := range commands(block[0], "sh") {
					s.runExample(command)
				}
				if block[1] == "console" {
					s.runTranscript(block[2])
				}
			}
			if name == routingPage {
				s.requireEmptyQueues()
			}
		})
	}
}

func TestOtherExamplesHaveValidFlags(t *testing.T) {
	s := newShell(t)
	if _, err := s.run("warren list --no-such-flag --help"); err == nil {
		t.Fatal("--help hides an unknown flag, so this test would check nothing")
	}
	for name, page := range readFiles(t, ".md") {
		for _, command := range commands(page, "") {
			command, _, _ = strings.Cut(command, " #")
			if !isWarren(command) {
				continue
			}
			if output, err := s.run(command + " --help"); err != nil {
				t.Errorf("%s: %s: %v\n%s", name, command, err, output)
			}
		}
	}
}

func isWarren(command string) bool { return strings.HasPrefix(command, "warren ") }
func isServe(command string) bool  { return strings.HasPrefix(command, "warren serve") }

// shell runs one page's examples in a temporary directory. It replaces every default and documented
// address with a free one, so the examples never reach a broker that is running on this host.
type shell struct {
	t         *testing.T
	dir       string
	env       []string
	addresses map[string]string // documented address to its replacement
	nodes     []*localcluster.Process
	starting  []string // HTTP addresses of nodes that are not yet known to be ready
}

var (
	loopbackAddress = regexp.MustCompile(`127\.0\.0\.1:\d+`)
	httpFlag        = regexp.MustCompile(`--http-addr (\S+)`)
)

const defaultHTTP = "127.0.0.1:15672"

func newShell(t *testing.T) *shell {
	s := &shell{t: t, dir: t.TempDir(), addresses: map[string]string{}}
	executable, err := os.Executable()
	proctest.Must(s.t, err)
	proctest.Must(s.t, os.Symlink(executable, filepath.Join(s.dir, "warren")))
	s.env = append(strings.Fields(s.remap(`
		WARREN_SERVERS=127.0.0.1:5670 WARREN_NATIVE_ADDR=127.0.0.1:5670 WARREN_AMQP_ADDR=127.0.0.1:5672
		WARREN_RAFT_ADDR=127.0.0.1:5680 WARREN_GOSSIP_ADDR=127.0.0.1:5690 WARREN_HTTP_ADDR=`+defaultHTTP)),
		asWarren+"=1", "TMPDIR="+s.dir, "PATH="+s.dir+":"+os.Getenv("PATH"))
	t.Cleanup(func() {
		localcluster.Stop(s.nodes...)
		if t.Failed() && len(s.nodes) > 0 {
			proctest.PrintLog(t, s.nodes[0]) // the nodes share one log
		}
	})
	return s
}

// remap replaces the loopback addresses in text, each always with the same free address.
func (s *shell) remap(text string) string {
	return loopbackAddress.ReplaceAllStringFunc(text, func(documented string) string {
		if s.addresses[documented] == "" {
			free, err := loopback.Addresses(1)
			proctest.Must(s.t, err)
			s.addresses[documented] = free[0]
		}
		return s.addresses[documented]
	})
}

func (s *shell) runExample(command string) {
	if isServe(command) {
		s.startNode(command)
		return
	}
	if command == "warren cluster local" {
		s.startLocalCluster(command)
		return
	}
	if variable, ok := strings.CutPrefix(command, "export "); ok {
		s.env = append(s.env, s.remap(variable))
		return
	}
	s.awaitNodes()
	command, want, _ := strings.Cut(command, "# prints ")
	output, err := s.run(command)
	if err != nil || !strings.Contains(output, want) {
		s.t.Fatalf("%s: error %v, want success and output with %q; got:\n%s", command, err, want, output)
	}
}

// errorLine matches output that ends with an error of the warren command.
var errorLine = regexp.MustCompile(`(?m)^warren: .*\z`)

// runTranscript runs each line that starts with "$ ", and compares its output with the lines below.
func (s *shell) runTranscript(transcript string) {
	s.awaitNodes()
	for _, step := range strings.Split("\n"+transcript, "\n$ ")[1:] {
		command, want, _ := strings.Cut(strings.TrimSpace(step), "\n")
		output, err := s.run(command)
		if got := strings.TrimSpace(output); got != want {
			s.t.Fatalf("%s printed:\n%s\nwant:\n%s", command, got, want)
		}
		last := errorLine.FindString(want)
		if wantFailure := last != "" && !strings.HasPrefix(last, "warren: warning: "); (err != nil) != wantFailure {
			s.t.Fatalf("%s: got error %v, want failure: %v", command, err, wantFailure)
		}
	}
}

func (s *shell) mustRun(command string) string {
	s.t.Helper()
	output, err := s.run(command)
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", command, err, output)
	}
	return output
}

func (s *shell) run(command string) (string, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), commandTimeout)
	defer cancel()
	c := exec.CommandContext(ctx, "sh", "-c", "exec "+s.remap(command))
	c.Dir, c.Env = s.dir, s.env
	output, err := c.CombinedOutput()
	return string(output), err
}

func (s *shell) start(command string) {
	node := &localcluster.Process{
		Name: "node " + strconv.Itoa(len(s.nodes)+1), Dir: s.dir, Env: s.env,
		Path: "sh", Args: []string{"-c", "exec " + s.remap(command)},
	}
	proctest.Must(s.t, node.Start())
	s.nodes = append(s.nodes, node)
}

// startLocalCluster runs warren cluster local on free ports, and sends later examples to it.
func (s *shell) startLocalCluster(command string) {
	offset := 0
	for offset == 0 || !localPortsAreFree(offset) {
		offset = 500 + rand.IntN(3500) // below the ephemeral range
	}
	s.start(command + " --port-offset " + strconv.Itoa(offset))
	s.addresses[defaultHTTP] = loopbackPort(15672 + offset)
	s.env = append(s.env, "WARREN_SERVERS="+loopbackPort(5670+offset))
	s.starting = append(s.starting, defaultHTTP)
}

func loopbackPort(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

func localPortsAreFree(offset int) bool {
	for _, port := range []int{5670, 5672, 5680, 5690, 15672} {
		for node := range 3 {
			l, err := net.Listen("tcp", loopbackPort(port+100*node+offset))
			if err != nil {
				return false
			}
			_ = l.Close()
		}
	}
	return true
}

func (s *shell) startNode(command string) {
	s.start(command)
	address := defaultHTTP
	if m := httpFlag.FindStringSubmatch(command); m != nil {
		address = m[1]
	}
	s.starting = append(s.starting, address)
}

func (s *shell) awaitNodes() {
	proctest.Poller{Timeout: commandTimeout, Interval: 50 * time.Millisecond}.Eventually(s.t, func() error {
		for ; len(s.starting) > 0; s.starting = s.starting[1:] {
			if output, err := s.run("warren health --http " + s.starting[0]); err != nil {
				return fmt.Errorf("the node at %s did not become ready: %s", s.starting[0], output)
			}
		}
		return nil
	})
}
