//go:build processes && clients

package failover

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

var changes = flag.Int("changes", 50, "the number of leader kills, and of transfers, that the client libraries work through")

const programs = "../../../../testdata/clients/failover/"

// Programs without reconnect logic stay connected to one node while the leader is killed and the
// leadership is transferred. They check their own messages; see the README beside them.
func TestClientLibrariesSurviveLeaderChanges(t *testing.T) {
	goClient := filepath.Join(t.TempDir(), "client")
	if out, err := exec.Command("go", "build", "-o", goClient, programs+"client.go").CombinedOutput(); err != nil {
		t.Fatalf("build the Go client: %v\n%s", err, out)
	}
	c := startCluster(t, 3)
	home := c.nodes[0]
	home.awaitLatestFeatureLevel()
	url := c.access.AMQPURL(home.addr.amqp)
	clients := []*program{
		startProgram(t, "pika", url, "python3", programs+"client.py"),
		startProgram(t, "amqp091-go", url, goClient),
		startProgram(t, "amqplib", url, "node", programs+"client.js"),
	}
	awaitProgress(t, "the start", clients)

	var kills, to, from, past int
	for kills < *changes || to+from+past < *changes || min(to, from, past) == 0 {
		leader := c.Leader()
		other := c.nodes[1]
		if other == leader {
			other = c.nodes[2]
		}
		target := other
		switch {
		case leader == home:
			from++
			target = c.nodes[1+from%2]
		case kills < *changes && kills <= to+from+past:
			kills++
			leader.Kill()
			awaitProgress(t, fmt.Sprintf("kill %d, of %s", kills, leader.id), clients)
			leader.Start()
			leader.Ready()
			continue
		case to < past:
			to++
			target = home
		default:
			past++
		}
		target.takeLeadership()
		awaitProgress(t, fmt.Sprintf("transfer %d, from %s to %s", to+from+past, leader.id, target.id), clients)
	}
	t.Logf("%d kills; %d transfers to the clients' node, %d from it and %d past it", kills, to, from, past)

	for _, p := range clients {
		if _, err := c.inspect(p.name + ".committed"); !hasCode(err, amqp.ResourceLocked) {
			t.Errorf("another connection inspects the exclusive queue of %s: got %v, want 405", p.name, err)
		}
		p.finish()
		await(t, minTimeout, "the cleanup after "+p.name, func() error { return c.nothingRemainsOf(p.name) })
	}
	c.AwaitConverged()
}

// awaitLatestFeatureLevel waits until a new cluster has enabled all features. Connections that were
// opened earlier are not resumable.
func (n *node) awaitLatestFeatureLevel() {
	n.t.Helper()
	n.wait(minTimeout, "the latest feature level", func() error {
		s, err := n.Status()
		for _, m := range s.Members {
			if m.SupportedFeatureLevel != s.FeatureLevel {
				return fmt.Errorf("the level is %d, and %s supports %d", s.FeatureLevel, m.ID, m.SupportedFeatureLevel)
			}
		}
		return err
	})
}

// takeLeadership transfers the leadership to n. The leader refuses until it has heard from a node
// that has just restarted.
func (n *node) takeLeadership() {
	n.t.Helper()
	n.wait(minTimeout, "a leadership transfer", func() error {
		_, _, err := proctest.Request(httpClient, http.MethodPost, "http://"+n.addr.http+"/v1/cluster/transfer-leader",
			fmt.Sprintf(`{"node": %q}`, n.id))
		return err
	})
}

// inspect declares a queue passively on a new connection.
func (c *cluster) inspect(queue string) (amqp.Queue, error) {
	conn, err := c.openAMQP(c.nodes[1], amqp.Config{})
	if err != nil {
		return amqp.Queue{}, err
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		return amqp.Queue{}, err
	}
	return ch.QueueDeclarePassive(queue, false, false, false, false, nil)
}

func hasCode(err error, code int) bool {
	e, ok := errors.AsType[*amqp.Error](err)
	return ok && e.Code == code
}

// nothingRemainsOf checks that a program's temporary queues are gone, and that its acknowledgements
// have emptied the others.
func (c *cluster) nothingRemainsOf(prefix string) error {
	for _, name := range []string{prefix + ".committed", prefix + ".requests"} {
		if _, err := c.inspect(name); !hasCode(err, amqp.NotFound) {
			return fmt.Errorf("%s: got %v, want 404", name, err)
		}
	}
	for _, name := range []string{prefix + ".confirmed", prefix + ".held"} {
		if q, err := c.inspect(name); err != nil || q.Messages+q.Consumers > 0 {
			return fmt.Errorf("%s has %d messages and %d consumers (error: %v)", name, q.Messages, q.Consumers, err)
		}
	}
	return nil
}

// program is a running client. Only the test's goroutine may use it.
type program struct {
	t      *testing.T
	name   string
	cmd    *exec.Cmd
	input  io.WriteCloser
	output *bufio.Scanner
	stderr strings.Builder // valid after cmd.Wait
	count  string          // messages received, as of the latest check
}

func startProgram(t *testing.T, name, url, executable string, args ...string) *program {
	t.Helper()
	p := &program{t: t, name: name, cmd: exec.Command(executable, append(args, url, name)...)}
	p.cmd.Stderr, p.cmd.SysProcAttr = &p.stderr, childAttributes()
	input, inputErr := p.cmd.StdinPipe()
	output, outputErr := p.cmd.StdoutPipe()
	if err := errors.Join(inputErr, outputErr, p.cmd.Start()); err != nil {
		t.Fatalf("start %s: %v", name, err)
	}
	p.input, p.output = input, bufio.NewScanner(output)
	t.Cleanup(func() {
		_ = p.cmd.Process.Kill() // it has exited unless the test failed
		_ = p.cmd.Wait()
	})
	return p
}

// awaitProgress waits until each program has received messages that it published after this call.
func awaitProgress(t *testing.T, event string, all []*program) {
	t.Helper()
	for _, p := range all {
		_, _ = io.WriteString(p.input, "\n") // a program that has exited is reported below
		defer p.killAfterTimeout().Stop()
	}
	for _, p := range all {
		if p.output.Scan() {
			p.count = strings.TrimPrefix(p.output.Text(), "ok ")
		} else {
			err := p.cmd.Wait()
			t.Errorf("%s made no progress after %s (%v): %s", p.name, event, err, &p.stderr)
		}
	}
	if t.Failed() {
		t.FailNow()
	}
}

// finish waits until the program has received all of its messages and closed its connection.
func (p *program) finish() {
	p.t.Helper()
	defer p.killAfterTimeout().Stop()
	_ = p.input.Close()
	if err := p.cmd.Wait(); err != nil {
		p.t.Fatalf("%s did not finish (%v): %s", p.name, err, &p.stderr)
	}
	p.t.Logf("%s received %s messages", p.name, p.count)
}

func (p *program) killAfterTimeout() *time.Timer {
	return time.AfterFunc(minTimeout, func() { _ = p.cmd.Process.Kill() })
}
