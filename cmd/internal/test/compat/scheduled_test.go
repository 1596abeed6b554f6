package compat

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
)

const levelScheduledJobs = 28

// dueIn returns the headers of a job with an ID. origin is its x-delay-released, or "".
func dueIn(d time.Duration, id, origin string) table {
	headers := table{"eta": time.Now().Add(d).UnixMilli(), client.DelayIDHeader: id}
	if origin != "" {
		headers["x-delay-released"] = origin
	}
	return headers
}

// writeScheduled leaves jobs whose exchange is gone, and one that was queued before the policy.
func writeScheduled(t *testing.T, w *writer) {
	s := w.endpoint.connect(t, "/")
	defer s.close()
	s.exchange("scheduling", "fanout", nil)
	s.bind("scheduling", "scheduled", "", nil)
	s.publish("scheduling", "", message("queued", dueIn(scheduledAhead-2*time.Minute, "queued", "")))
	s.request("PUT", "policies/%2F/scheduled", `{"pattern": "^scheduled$", "definition": {"deliver-at-header": "eta"}}`)
	await(t, "a get to schedule the queued job", func() bool {
		d, err := s.ch.Get(s.ctx, "scheduled", false)
		check(t, err)
		if d != nil {
			check(t, d.Nack(s.ctx, true))
		}
		return s.ids("scheduled") == ""
	})
	s.publish("scheduling", "", message("kept", dueIn(scheduledAhead-time.Minute, "kept", "")))
	s.publish("scheduling", "", message("retry", dueIn(scheduledAhead, "retry", "origin")))
	s.request("DELETE", "exchanges/%2F/scheduling", "")
}

func checkScheduled(t *testing.T, n *node, level uint16) {
	if level < levelScheduledJobs {
		return
	}
	s := n.endpoint.connect(t, "/")
	defer s.close()
	s.exchange("scheduling", "fanout", nil)
	s.bind("scheduling", "scheduled-retries", "", nil)
	s.publish("scheduling", "", message("second-retry", table{"x-delay": 1, client.DelayIDHeader: "retry", "x-delay-released": "origin"}))
	s.awaitIDs("scheduled-retries", "second-retry")
}

func checkScheduledJobsArrived(t *testing.T, n *node, level uint16) {
	if level >= levelScheduledJobs {
		s := n.endpoint.connect(t, "/")
		defer s.close()
		s.awaitIDs("scheduled", "queued kept")
	}
}
