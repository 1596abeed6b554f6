package federation

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/internal/nodeinfo"
	"github.com/warrenmq/warren/broker/internal/shovel"
	"github.com/warrenmq/warren/fsm"
)

// Status describes a link. Its Name is the link's ID, which is the same on each leader.
type Status struct {
	shovel.Status
	Upstream      string
	Kind          string // "exchange" or "queue"
	Local, Remote string // the object's name here and on the upstream
	Warning       string // what is probably wrong with its settings
}

// Statuses lists all links, sorted. It fails unless this node is serving.
func Statuses(r *shovel.Runner) ([]Status, error) {
	if err := shovel.Refresh(r); err != nil {
		return nil, err
	}
	return Current(r), nil
}

// Current is Statuses without waiting for the latest changes. It is empty on a follower.
func Current(r *shovel.Runner) (list []Status) {
	shovel.VisitManaged(r, func(d shovel.Driver, s shovel.Status) {
		l := d.(*link)
		list = append(list, Status{s, l.upstream, l.kind, l.local, l.remote, *cmp.Or(l.warning.Load(), new(""))})
	})
	slices.SortFunc(list, func(a, b Status) int {
		return cmp.Or(cmp.Compare(a.Vhost.Name, b.Vhost.Name), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Local, b.Local),
			cmp.Compare(a.Upstream, b.Upstream), cmp.Compare(a.Remote, b.Remote))
	})
	return list
}

// Restart reconnects a link, which keeps its queue on the upstream. It reports whether the link exists.
func Restart(r *shovel.Runner, vhost fsm.VhostInfo, id string) bool {
	return shovel.RestartManaged(r, vhost, id)
}

// Problems names one link or vhost for each kind of problem. It does not wait for Plan.
func (p *Planner) Problems(r *shovel.Runner) (list []nodeinfo.Problem) {
	add := func(summaries []string, advice string) {
		if len(summaries) == 0 {
			return
		}
		summary := slices.Min(summaries)
		if len(summaries) > 1 {
			summary += fmt.Sprintf(" (and %d more)", len(summaries)-1)
		}
		list = append(list, nodeinfo.Problem{Summary: summary, Advice: advice})
	}
	var down, shared, revoked []string
	for _, s := range Current(r) {
		subject := fmt.Sprintf("a federation link of %s %.60q in vhost %.60q", s.Kind, s.Local, s.Vhost.Name)
		if s.State != shovel.Running && s.Reason != "" {
			down = append(down, subject+" is down")
		} else if s.Warning == sharedWarning {
			shared = append(shared, subject+" loses messages to another consumer of its queue")
		} else if s.Revocation != "" {
			revoked = append(revoked, subject+" keeps running: "+s.Revocation)
		}
	}
	add(*cmp.Or(p.problems.Load(), new([]string)), "correct or narrow its federation policies")
	add(down, "see the reason in /api/federation-links")
	add(shared, "give each site its own cluster name")
	add(revoked, "delete the upstream or set it again, or use --revoked-shovels stop")
	return list
}
