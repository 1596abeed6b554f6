package script

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cmd/internal/cli"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

var update = flag.Bool("update", false, "rewrite the scripts with the current output")

// untilTimeout bounds an "until" step, and retryInterval is the delay between its attempts.
const (
	untilTimeout  = time.Minute
	retryInterval = 10 * time.Millisecond
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestScripts runs each script against a new node.
func TestScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no scripts", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			text, err := os.ReadFile(file)
			proctest.Must(t, err)
			w := newScriptEnv(t)
			var updated bytes.Buffer
			for _, s := range parse(string(text)) {
				if s.command == "" {
					updated.WriteString(s.text)
					continue
				}
				got := w.run(t, &s)
				if !matches(s.expected, got) && !*update {
					t.Errorf("%s:%d: %s\ngot\n%swant\n%s", file, s.line, s.command, got, s.expected)
				}
				updated.WriteString(s.text + keepWildcards(s.expected, got))
			}
			if *update {
				proctest.Must(t, os.WriteFile(file, updated.Bytes(), 0o644))
			}
		})
	}
}

// step is one step of a script, or the text between steps.
type step struct {
	line     int
	text     string // source text, without the expected output
	command  string
	until    bool
	input    string
	expected string
}

func parse(script string) (steps []step) {
	reading := false // true while reading the last step's expected output
	for n, line := range strings.SplitAfter(script, "\n") {
		command, isStep := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "> ")
		switch {
		case isStep:
			s := step{line: n + 1, text: line, command: command}
			s.command, s.until = strings.CutPrefix(command, "until ")
			steps, reading = append(steps, s), true
		case reading && strings.HasPrefix(line, "< ") && steps[len(steps)-1].expected == "":
			last := &steps[len(steps)-1]
			last.text += line
			last.input += line[2:]
		case strings.TrimSpace(line) == "" || strings.HasPrefix(line, "#"):
			steps, reading = append(steps, step{text: line}), false
		case reading:
			steps[len(steps)-1].expected += line
		default:
			steps = append(steps, step{text: line})
		}
	}
	return steps
}

// matches reports whether a step's output matches the expected output.
func matches(expected, got string) bool {
	if !strings.Contains(expected, "<any>") {
		return expected == got
	}
	parts := strings.Split(expected, "<any>")
	for i := range parts {
		parts[i] = regexp.QuoteMeta(parts[i])
	}
	return regexp.MustCompile("^" + strings.Join(parts, "[^\n]*") + "$").MatchString(got)
}

// keepWildcards returns got, but keeps each expected line with <any> that still matches.
func keepWildcards(expected, got string) string {
	want := strings.SplitAfter(expected, "\n")
	lines := strings.SplitAfter(got, "\n")
	for i := range lines {
		if i < len(want) && strings.Contains(want[i], "<any>") && matches(want[i], lines[i]) {
			lines[i] = want[i]
		}
	}
	return strings.Join(lines, "")
}

// scriptEnv is the node and the AMQP client that a script runs against.
type scriptEnv struct {
	node *server.Server
	amqp *amqp
}

func newScriptEnv(t *testing.T) *scriptEnv {
	node, err := server.New(server.Config{NativeAddr: "127.0.0.1:0", AMQPAddr: "127.0.0.1:0", HTTPAddr: "127.0.0.1:0",
		Cluster: cluster.Config{DataDir: t.TempDir(), DiskTimeout: time.Minute, BootstrapExpect: 1, RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0"}})
	proctest.Must(t, err)
	proctest.Serve(t, node.Run)
	t.Setenv("WARREN_SERVERS", node.NativeAddr())
	w := &scriptEnv{node: node}
	if out := w.warren([]string{"list", "vhosts", "--timeout", "1m"}, ""); strings.HasPrefix(out, "!") {
		t.Fatal(out)
	}
	w.amqp = newAMQP(t, node.AMQPAddr())
	return w
}

// run executes a step and returns its output.
func (w *scriptEnv) run(t *testing.T, s *step) string {
	words := split(s.command)
	for begin := time.Now(); ; {
		var got string
		switch words[0] {
		case "warren":
			got = w.warren(words[1:], s.input)
		case "amqp":
			got = w.amqp.run(words[1:])
		case "http":
			got = w.http(t, words[1:])
		default:
			t.Fatalf("line %d: unknown step %s, want warren, amqp or http", s.line, words[0])
		}
		if got != "" && !strings.HasSuffix(got, "\n") {
			got += "\n"
		}
		if !s.until || s.expected == "" || matches(s.expected, got) || time.Since(begin) > untilTimeout {
			return got
		}
		<-time.After(retryInterval)
	}
}

func (w *scriptEnv) warren(args []string, input string) string {
	var out, failure bytes.Buffer
	cli.Main(args, cli.Streams{In: strings.NewReader(input), Out: &out, Err: &failure})
	for line := range strings.Lines(failure.String()) {
		out.WriteString("! " + line)
	}
	return withoutAges(out.String())
}

// withoutAges removes the columns of "warren list queues" that depend on the test's speed.
func withoutAges(table string) string {
	from, to := strings.Index(table, "OLDEST  EMPTY-IN"), strings.Index(table, "FLAGS")
	if from < 0 {
		return table
	}
	var out strings.Builder
	for line := range strings.Lines(table) {
		row := []rune(strings.TrimSuffix(line, "\n"))
		kept := string(row[:min(from, len(row))]) + string(row[min(to, len(row)):])
		out.WriteString(strings.TrimRight(kept, " ") + "\n")
	}
	return out.String()
}

func (w *scriptEnv) http(t *testing.T, words []string) string {
	if len(words) < 2 {
		t.Fatal("http METHOD PATH [BODY]")
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	status, b, err := proctest.Request(client, words[0], "http://guest:guest@"+w.node.HTTPAddr()+words[1], strings.Join(words[2:], " "))
	if status == 0 {
		return "! " + err.Error()
	}
	var value any
	if json.Unmarshal(b, &value) == nil {
		b, _ = json.MarshalIndent(value, "", "  ")
	}
	return strings.TrimSpace(fmt.Sprintf("%d\n%s", status, b))
}

// split splits a line into words, honouring single and double quotes.
func split(line string) (words []string) {
	var word strings.Builder
	quote, in := rune(0), false
	for _, r := range line {
		switch {
		case quote != 0 && r == quote:
			quote = 0
		case quote != 0:
			word.WriteRune(r)
		case r == '"' || r == '\'':
			quote, in = r, true
		case r == ' ':
			if in {
				words = append(words, word.String())
			}
			word.Reset()
			in = false
		default:
			word.WriteRune(r)
			in = true
		}
	}
	if in {
		words = append(words, word.String())
	}
	return words
}
