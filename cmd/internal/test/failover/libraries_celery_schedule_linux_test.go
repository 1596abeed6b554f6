//go:build processes && clients

package failover

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func startCeleryRecipe(t *testing.T, interpreter string) *celeryRecipe {
	c := startCluster(t, 1)
	c.Leader().awaitLatestFeatureLevel()
	return newCeleryRecipe(c, c.Leader(), interpreter)
}

// sendReminders sends enough tasks to use up max-unacked. option is an argument of apply_async.
func (r *celeryRecipe) sendReminders(option string) {
	r.python(fmt.Sprintf("from datetime import *\nfrom tasks import remind\nfor _ in range(%d): remind.apply_async(['x'], %s)",
		recipeMaxUnacked, option))
}

// expectOtherTasksToRun checks that the tasks of sendReminders keep no other task from running.
func (r *celeryRecipe) expectOtherTasksToRun() {
	const reports = 20
	r.python(fmt.Sprintf("from tasks import report\nfor n in range(%d): report.delay(n)", reports))
	await(r.t, minTimeout, "the other tasks", r.allFinished)
	r.awaitQueue(`"messages":0`)
	r.awaitQueue(fmt.Sprintf(`"messages_scheduled":%d`, recipeMaxUnacked))
	if started := r.events("started"); len(started) != reports {
		r.t.Errorf("%d tasks started, want %d: %v", len(started), reports, started)
	}
}

func TestCeleryTasksThatWorkerHeldBeforeThePolicyAreScheduled(t *testing.T) {
	r := startCeleryRecipe(t, debianPython)
	kill := r.startWorker(r.workers[0], r.home)
	r.sendReminders("countdown=86400")
	r.awaitQueue(fmt.Sprintf(`"messages_unacknowledged":%d`, recipeMaxUnacked))
	r.run(r.policy)
	kill()
	r.startWorker(r.workers[0], r.home)
	r.expectOtherTasksToRun()
}

func TestCeleryTasksWithoutTimeZoneAreScheduled(t *testing.T) {
	r := startCeleryRecipe(t, debianPython)
	r.run(r.policy)
	r.startWorker(r.workers[0], r.home)
	r.awaitQueue(`"consumers":1`)
	r.sendReminders("eta=datetime.now() + timedelta(days=1)")
	r.expectOtherTasksToRun()
}

func TestCeleryPurgeRemovesScheduledTasks(t *testing.T) {
	r := startCeleryRecipe(t, debianPython)
	r.run(r.policy)
	r.sendReminders("countdown=86400")
	if out, want := r.run("warren explain celery"), fmt.Sprintf("%d scheduled", recipeMaxUnacked); !strings.Contains(out, want) {
		t.Errorf("explain does not say %q:\n%s", want, out)
	}
	if out, want := r.run("celery -A tasks purge -f"), fmt.Sprintf("Purged %d messages", recipeMaxUnacked); !strings.Contains(out, want) {
		t.Errorf("purge does not say %q:\n%s", want, out)
	}
	r.awaitAPI("vhosts/%2F", `"messages_delayed":0`)
}

// From 5.3, Celery copies a task's headers to its retry. .ci/workers puts such a version on PATH.
func TestRetryOfCeleryTaskReplacesNoNewerTask(t *testing.T) {
	r := startCeleryRecipe(t, "python3")
	r.run(r.policy)
	r.run(`cat >>tasks.py <<END


@app.task(bind=True)
def fail_once(self):
    if not self.request.retries:
        assert self.request.headers["x-delay-id"] == "ann"
        remind.apply_async(["newer"], countdown=86400, headers={"x-delay-id": "ann"})
        raise self.retry(countdown=1)
END`)
	r.startWorker(r.workers[0], r.home)
	r.awaitQueue(`"consumers":1`)
	r.python(`from tasks import fail_once; fail_once.apply_async(countdown=1, headers={"x-delay-id": "ann"})`)
	await(t, minTimeout, "the retry", func() error {
		if !slices.ContainsFunc(r.events("finished"), func(e celeryEvent) bool { return e.Name == "tasks.fail_once" }) {
			return fmt.Errorf("started: %v", r.events("started"))
		}
		return nil
	})
	if out := r.run("warren peek --delayed '' --key celery"); !strings.Contains(out, "newer") {
		t.Fatalf("the newer task is gone:\n%s", out)
	}
	r.run("warren publish '' celery --body '' --header x-delay-cancel=ann --mandatory")
	r.awaitAPI("vhosts/%2F", `"messages_delayed":0`)
}
