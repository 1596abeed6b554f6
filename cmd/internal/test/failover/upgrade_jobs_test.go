//go:build processes

package failover

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/fsm"
)

// dueTolerance allows for the difference up to which the nodes' clocks count as equal.
const dueTolerance = 100 * time.Millisecond

// competingPolicies select the queues "displacing" and "displaced" twice. If the policy with the
// lower priority took effect, the first would lose its backlog, and the second would schedule new
// messages. That is correct only for a release that combines policies.
var competingPolicies = []client.Policy{
	{Name: "jobs", Pattern: "^(jobs|displacing)$", Priority: 2, Definition: map[string]any{"deliver-at-header": "eta"}},
	{Name: "short", Pattern: "^displacing$", Priority: 1, Definition: map[string]any{"message-ttl": 1, "max-length": 1}},
	{Name: "long", Pattern: "^displaced$", Priority: 2, Definition: map[string]any{"max-length": 100}},
	{Name: "later", Pattern: "^displaced$", Priority: 1, Definition: map[string]any{"deliver-at-header": "eta"}},
}

// scheduledJobs checks that jobs and policies of the released binary outlast an upgrade.
type scheduledJobs struct {
	*upgrade
	ch       *client.Channel
	settings map[string]string // before the upgrade, by queue
	stop     func()            // ends the publisher

	mu      sync.Mutex
	due     map[string]time.Time // by body
	missing map[string]bool
}

// jobHeaders are the two ways to schedule a job.
var jobHeaders = []string{"eta", "x-delay"}

// startJobs schedules jobs for the next hour, and keeps scheduling others for the next seconds. The
// function that it returns checks them after the upgrade.
func (u *upgrade) startJobs() (verify func()) {
	if *releasedLevel < fsm.LevelWorkQueues {
		return func() {}
	}
	conn := u.Dial()
	s := &scheduledJobs{upgrade: u, ch: u.Channel(), due: map[string]time.Time{}, missing: map[string]bool{}}
	u.Declare("jobs", "displacing", "displaced")
	for _, p := range competingPolicies {
		u.check(conn.PutPolicy(u.t.Context(), p))
	}
	s.growBacklogs()
	s.settings = s.readSettings()
	for _, header := range jobHeaders {
		for _, id := range []string{"replaced", "cancelled"} {
			u.check(s.schedule(header, id+header, time.Hour))
		}
	}
	consumer, err := u.Channel().Consume(u.t.Context(), "jobs", client.ConsumeOptions{})
	u.check(err)
	var worker, publisher sync.WaitGroup
	u.t.Cleanup(worker.Wait)
	u.t.Cleanup(publisher.Wait)
	worker.Go(func() { s.work(consumer) })
	ctx, cancel := context.WithCancel(u.t.Context())
	publisher.Go(func() { s.scheduleUntil(ctx) })
	s.stop = func() { cancel(); publisher.Wait() }
	return s.verify
}

func (s *scheduledJobs) growBacklogs() {
	for queue, eta := range map[string]time.Time{"displacing": {}, "displaced": time.Now().Add(time.Hour)} {
		for range 2 {
			_, err := s.ch.Publish(s.t.Context(), "", queue, client.Message{Headers: map[string]any{"eta": eta.UnixMilli()}})
			s.check(err)
		}
	}
}

func (s *scheduledJobs) readSettings() map[string]string {
	settings := map[string]string{}
	for _, queue := range []string{"jobs", "displacing", "displaced"} {
		var fields map[string]json.RawMessage
		await(s.t, minTimeout, "the settings of "+queue, func() error {
			_, text, err := proctest.Request(httpClient, http.MethodGet,
				"http://guest:guest@"+s.Leader().addr.http+"/api/queues/%2F/"+queue, "")
			if err != nil {
				return err
			}
			return json.Unmarshal(text, &fields)
		})
		settings[queue] = fmt.Sprintf("%s %s %s", fields["policy"], fields["effective_policy_definition"], fields["arguments"])
	}
	return settings
}

// schedule publishes a job. One that is due within a minute must arrive.
func (s *scheduledJobs) schedule(header, id string, delay time.Duration) error {
	due := time.Now().Add(delay)
	body := fmt.Sprint(id, " in ", delay)
	s.mu.Lock()
	s.due[body] = due
	if delay < time.Minute {
		s.missing[body] = true
	}
	s.mu.Unlock()
	value := map[string]int64{"eta": due.UnixMilli(), "x-delay": delay.Milliseconds()}[header]
	_, err := s.ch.Publish(s.t.Context(), "", "jobs",
		client.Message{Body: []byte(body), Headers: map[string]any{header: value, client.DelayIDHeader: id}})
	return err
}

func (s *scheduledJobs) scheduleUntil(ctx context.Context) {
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for n := 0; ctx.Err() == nil; n++ {
		err := s.schedule(jobHeaders[n%2], fmt.Sprint(n), time.Duration(1+n%15)*200*time.Millisecond)
		if err != nil && ctx.Err() == nil {
			s.t.Errorf("schedule job %d: %v", n, err)
			return
		}
		<-ticker.C
	}
}

func (s *scheduledJobs) work(consumer *client.Consumer) {
	for d, err := range consumer.All(s.t.Context()) {
		if err != nil {
			return // verify reports the jobs that are left
		}
		body := string(d.Body)
		s.mu.Lock()
		if early := time.Until(s.due[body]); early > dueTolerance {
			s.t.Errorf("job %q arrived %v early", body, early)
		}
		if !s.missing[body] && !d.Redelivered {
			s.t.Errorf("job %q arrived twice", body)
		}
		delete(s.missing, body)
		s.mu.Unlock()
		_ = d.AckAsync() // the job is otherwise redelivered
	}
}

// verify replaces and cancels the earliest jobs by their IDs, after which none may be left.
func (s *scheduledJobs) verify() {
	s.t.Helper()
	for _, header := range jobHeaders {
		s.check(s.schedule(header, "replaced"+header, time.Second))
		confirm, err := s.ch.Publish(s.t.Context(), "", "jobs",
			client.Message{Headers: map[string]any{client.DelayCancelHeader: "cancelled" + header}})
		s.check(err)
		if confirm.Routed != 1 {
			s.t.Errorf("a cancellation removed %d jobs with %s, want 1", confirm.Routed, header)
		}
	}
	s.stop()
	await(s.t, minTimeout, "all jobs", func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.missing) > 0 {
			return fmt.Errorf("missing: %q", slices.Sorted(maps.Keys(s.missing)))
		}
		return nil
	})
	s.growBacklogs()
	ready, waiting := 4, 0
	if *releasedLevel >= fsm.LevelCombinedPolicies {
		ready, waiting = 0, 4
	}
	for _, queue := range []string{"displacing", "displaced"} {
		await(s.t, minTimeout, "the backlog of "+queue, func() error {
			if got := s.Depth(queue); int(got) != ready {
				return fmt.Errorf("it has %d ready messages, want %d", got, ready)
			}
			return nil
		})
	}
	if got := s.Leader().Metric("warren_delayed_messages"); int(got) != waiting {
		s.t.Errorf("%.0f jobs wait after the replacements and cancellations, want %d", got, waiting)
	}
	if got := s.readSettings(); !maps.Equal(got, s.settings) {
		s.t.Errorf("the upgrade changed the settings of queues:\nbefore: %v\nafter: %v", s.settings, got)
	}
	s.t.Logf("%d jobs, none lost or early; settings: %v", len(s.due), s.settings)
}
