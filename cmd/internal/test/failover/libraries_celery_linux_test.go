//go:build processes && clients

package failover

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// The limits and the number of tasks in the recipe of docs/use/work-queues.md.
const (
	recipeInterval   = 100 * time.Millisecond
	recipeMaxUnacked = 4
	recipeReports    = 50
)

// Two of Debian's Celery workers run the guide's recipe. One is connected to the leader that is killed.
func TestCeleryRecipe(t *testing.T) {
	c := startCluster(t, 3)
	leader, followers := c.Leader(), c.Followers()
	leader.awaitLatestFeatureLevel()
	r := newCeleryRecipe(c, followers[0], debianPython)
	r.run(r.policy)
	r.startWorker(r.workers[0], leader)
	r.startWorker(r.workers[1], followers[0])
	r.awaitQueue(`"consumers":2`)

	// If the workers held these, no other task could be delivered.
	r.python(fmt.Sprintf("from tasks import remind\nfor _ in range(%d): remind.apply_async(['x'], countdown=86400)", recipeMaxUnacked))
	r.runRound(leader.Kill)
	r.awaitQueue(`"consumers":2`)
	r.runRound(func() {})

	r.awaitAPI("vhosts/%2F", fmt.Sprintf(`"messages_delayed":%d`, recipeMaxUnacked))
	for _, e := range r.events("started") {
		if e.Time < e.Due {
			t.Errorf("task %s started %.3f s early", e.ID, e.Due-e.Time)
		}
	}
	r.expectControlQueuesUntouched()
	t.Logf("%d tasks sent, %d of them for the next day; %d runs", len(r.events("sent")), recipeMaxUnacked, len(r.events("finished")))
}

// runRound runs the guide's sender during a pause, and then lets the workers finish its tasks. It calls
// midway while they do.
func (r *celeryRecipe) runRound(midway func()) {
	t, before := r.t, len(r.events("started"))
	started := func() []celeryEvent { return r.events("started")[before:] }
	awaitStarts := func(n int) {
		await(t, minTimeout, "tasks to start", func() error {
			if got := len(started()); got < n {
				return fmt.Errorf("got %d, want %d", got, n)
			}
			return nil
		})
	}
	expectStarts := func(want int, when string) {
		sleep(t, 10*recipeInterval)
		if got := len(started()); got != want {
			t.Fatalf("%d tasks started %s, want %d", got, when, want)
		}
	}
	r.run("warren pause celery")
	r.python(r.sender)
	expectStarts(0, "during the pause")

	r.write("hold", "")
	r.run("warren resume celery")
	awaitStarts(recipeMaxUnacked)
	expectStarts(recipeMaxUnacked, "while none finished")
	if !slices.ContainsFunc(started(), func(e celeryEvent) bool { return e.Name == "tasks.remind" && e.Due == 0 }) {
		t.Errorf("the task behind the backlog is not among the first: %v", started())
	}

	released := float64(time.Now().UnixMicro()) / 1e6
	r.check(os.Remove(filepath.Join(r.dir, "hold")))
	awaitStarts(recipeReports / 3)
	midway()
	await(t, minTimeout, "all tasks", r.allFinished)
	r.awaitQueue(`"messages":0`)
	// Each leader delivers its first message at once, and may use 20 ms of saved time.
	times := started()[recipeMaxUnacked:]
	slices.SortFunc(times, func(a, b celeryEvent) int { return int(1e6 * (a.Time - b.Time)) })
	for i, e := range times {
		if earliest := float64(i-2) * recipeInterval.Seconds(); e.Time-released < earliest {
			t.Fatalf("task %d started after %.3f s, but the rate allows it only after %.1f s", i, e.Time-released, earliest)
		}
	}
	t.Logf("%d tasks started within %.2f s", len(times), times[len(times)-1].Time-released)
}

// allFinished returns an error if a task that is due within an hour has not finished.
func (r *celeryRecipe) allFinished() error {
	finished := r.events("finished")
	for _, sent := range r.events("sent") {
		if sent.Due < sent.Time+3600 && !slices.ContainsFunc(finished, func(e celeryEvent) bool { return e.ID == sent.ID }) {
			return fmt.Errorf("task %+v has not finished", sent)
		}
	}
	return nil
}

// expectControlQueuesUntouched checks Celery's queues for remote control and for events.
func (r *celeryRecipe) expectControlQueuesUntouched() {
	var queues []struct{ Name, Policy string }
	text, err := r.api("queues")
	r.check(err)
	r.check(json.Unmarshal(text, &queues))
	for _, q := range queues {
		if (q.Policy != "") != (q.Name == "celery") {
			r.t.Errorf("queue %s has the policy %q", q.Name, q.Policy)
		}
	}
	if !bytes.Contains(text, []byte(`.celery.pidbox"`)) || !bytes.Contains(text, []byte(`"celeryev.`)) {
		r.t.Errorf("the workers' own queues are missing from %v", queues)
	}
	r.run("warren pause celery")
	r.python(fmt.Sprintf("from tasks import app\nassert len(app.control.ping(timeout=%f, limit=2)) == 2", minTimeout.Seconds()))
}

// debianPython has Celery 5.2.
const debianPython = "/usr/bin/python3"

// celeryRecipe runs the guide's commands in a directory that has its tasks.py.
type celeryRecipe struct {
	*cluster
	home           *node // is never killed
	dir            string
	policy, sender string
	workers        []string
}

func newCeleryRecipe(c *cluster, home *node, interpreter string) *celeryRecipe {
	guide, err := os.ReadFile("../../../../docs/use/work-queues.md")
	c.check(err)
	probe, err := os.ReadFile(programs + "celery_probe.py")
	c.check(err)
	_, section, _ := strings.Cut(string(guide), "\n## Celery\n")
	blocks := regexp.MustCompile("(?ms)^```\\w*\n(.*?)^```$").FindAllStringSubmatch(section, -1)
	if len(blocks) != 4 {
		c.t.Fatalf("the recipe has %d code blocks, want the policy, the tasks, the workers and the sender", len(blocks))
	}
	r := &celeryRecipe{cluster: c, home: home, dir: c.t.TempDir(), policy: blocks[0][1], sender: blocks[3][1],
		workers: strings.Split(strings.TrimSpace(blocks[2][1]), "\n")}
	r.write("tasks.py", blocks[1][1]+"\n\n"+string(probe))
	r.write("events", "")
	r.write("interpreter", "#!/bin/sh\nexec "+interpreter+" \"$@\"\n")
	r.write("celery", "#!/bin/sh\nexec interpreter -m celery \"$@\"\n")
	r.write("warren", fmt.Sprintf("#!/bin/sh\nexec '%s' \"$@\" --timeout %v\n", warren, minTimeout))
	return r
}

func (r *celeryRecipe) write(name, text string) {
	r.check(os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o755))
}

// command returns a shell whose Celery connects to first, and to the other nodes if that one fails.
func (r *celeryRecipe) command(line string, first *node) *exec.Cmd {
	urls := []string{r.access.AMQPURL(first.addr.amqp)}
	for _, n := range r.nodes {
		if n != first {
			urls = append(urls, r.access.AMQPURL(n.addr.amqp))
		}
	}
	cmd := exec.Command("sh", "-ec", line)
	cmd.Dir, cmd.Env = r.dir, append(os.Environ(), "PATH="+r.dir+":"+os.Getenv("PATH"), "C_FORCE_ROOT=1",
		"CELERY_BROKER_URL="+strings.Join(urls, ";"), "WARREN_SERVERS="+strings.Join(r.Servers(), ","))
	return cmd
}

func (r *celeryRecipe) run(line string) string {
	r.t.Helper()
	out, err := r.command(line, r.home).CombinedOutput()
	if err != nil {
		r.t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return string(out)
}

func (r *celeryRecipe) python(program string) {
	r.t.Helper()
	r.write("program.py", program)
	r.run("interpreter program.py")
}

// startWorker returns a function that kills the worker.
func (r *celeryRecipe) startWorker(line string, first *node) (kill func()) {
	var log bytes.Buffer
	cmd := r.command("exec "+strings.TrimSuffix(line, " &"), first)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = &log, &log, childAttributes()
	cmd.SysProcAttr.Setpgid = true
	r.check(cmd.Start())
	kill = sync.OnceFunc(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // the worker and its pool
		_ = cmd.Wait()
	})
	r.t.Cleanup(func() {
		kill()
		if r.t.Failed() {
			r.t.Logf("%s:\n%s", line, &log)
		}
	})
	return kill
}

func (r *celeryRecipe) api(path string) ([]byte, error) {
	return r.home.getAs(url.UserPassword("guest", "guest"), "/api/"+path)
}

func (r *celeryRecipe) awaitQueue(field string) {
	r.t.Helper()
	r.awaitAPI("queues/%2F/celery?columns=consumers,messages,messages_unacknowledged,messages_scheduled", field)
}

func (r *celeryRecipe) awaitAPI(path, field string) {
	r.t.Helper()
	await(r.t, minTimeout, field, func() error {
		text, err := r.api(path)
		if err == nil && !regexp.MustCompile(field+`[,}]`).Match(text) {
			err = fmt.Errorf("got %s", text)
		}
		return err
	})
}

// celeryEvent is a line that celery_probe.py has logged. Times are Unix seconds.
type celeryEvent struct {
	Kind, ID, Name string
	Time, Due      float64 // Due is 0 without an eta
}

func (r *celeryRecipe) events(kind string) (list []celeryEvent) {
	text, err := os.ReadFile(filepath.Join(r.dir, "events"))
	r.check(err)
	for line := range bytes.Lines(text[:bytes.LastIndexByte(text, '\n')+1]) {
		var e celeryEvent
		r.check(json.Unmarshal(line, &e))
		if e.Kind == kind {
			list = append(list, e)
		}
	}
	return list
}
