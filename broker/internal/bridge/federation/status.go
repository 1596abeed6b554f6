package federation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/internal/bridge/shovel"
	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/fsm"
)

// Status describes a link. Its Name is the link's ID, which is the same on each leader.
type Status struct {
	shovel.Status
	Upstream      string
	Kind          string // "exchange" or "queue"
	Local, Remote string // the object's name here and on the upstream
	Warning       string // what is probably wrong with its settings

	lossWarning string
}

// Waits reports whether the link runs, but a full queue, an alarm or a lack of memory delays messages.
func Waits(s *Status) bool { return s.State == shovel.Running && s.Reason != "" }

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
		loss := *cmp.Or(l.lossWarning.Load(), new(""))
		list = append(list, Status{s, l.upstream, l.kind, l.local, l.remote, l.describeWarning(loss), loss})
	})
	slices.SortFunc(list, func(a, b Status) int {
		return cmp.Or(cmp.Compare(a.Vhost.Name, b.Vhost.Name), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Local, b.Local),
			cmp.Compare(a.Upstream, b.Upstream), cmp.Compare(a.Remote, b.Remote))
	})
	return list
}

const refusedWarning = "the upstream refuses "

// describeWarning returns the most serious warning, or "".
func (l *link) describeWarning(loss string) string {
	warning := *cmp.Or(l.warning.Load(), new(""))
	if n := l.refused.Load(); n > 0 && warning != sharedWarning {
		return fmt.Sprintf(refusedWarning+"%d of the bindings, which get no messages from it; "+
			"see its log, and the topic permissions of the link's login", n)
	}
	if loss != "" && warning != sharedWarning {
		return loss + "; " + lossyRemedy
	}
	return warning
}

// Restart reconnects a link, which keeps its queue on the upstream. With takeOver, its next connection
// may take that queue from another cluster of the same name. It reports whether the link exists.
func Restart(r *shovel.Runner, vhost fsm.VhostInfo, id string, takeOver bool) bool {
	shovel.VisitManaged(r, func(d shovel.Driver, s shovel.Status) {
		if s.Vhost == vhost && s.Name == id {
			d.(*link).takeOver.Store(takeOver)
		}
	})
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
	var lossy, waiting, foreign, down, shared, refused, stopped, revoked []string
	for _, s := range Current(r) {
		if s.Reason == shovel.HeldReason { // shovel.Problems reports the hold
			continue
		}
		subject := fmt.Sprintf("a federation link of %s %.60q in vhost %.60q to upstream %.60q",
			s.Kind, s.Local, s.Vhost.Name, s.Upstream)
		if s.lossWarning != "" {
			lossy = append(lossy, subject+" can lose messages: "+s.lossWarning)
		}
		if full := shovel.Refused(&s.Status); full != "" {
			waiting = append(waiting, subject+" is delayed: "+full)
		}
		if s.StopCause != "" {
			stopped = append(stopped, subject+" is stopped: "+s.StopCause)
		} else if s.State != shovel.Running && strings.Contains(s.Reason, errForeign.Error()) {
			foreign = append(foreign, subject+" is down, because its queue on the upstream belongs to another cluster")
		} else if s.State != shovel.Running && s.Reason != "" {
			down = append(down, subject+" is down")
		} else if s.Warning == sharedWarning {
			shared = append(shared, subject+" loses messages to another consumer of its queue")
		} else if strings.HasPrefix(s.Warning, refusedWarning) {
			refused = append(refused, subject+" lacks bindings that its upstream refuses")
		} else if s.Revocation != "" {
			revoked = append(revoked, subject+" keeps running: "+s.Revocation)
		}
	}
	add(*cmp.Or(p.problems.Load(), new([]string)), "correct or narrow its federation policies")
	add(down, "see the reason on the console's Federation page, or with warren federation links")
	add(foreign, "if this cluster replaces that one, as after a restore, run warren federation restart --take-over ID; "+
		"otherwise rename this cluster")
	add(lossy, lossyRemedy)
	add(waiting, shovel.RefusedAdvice)
	add(shared, "give each site its own cluster name")
	add(refused, "delete those bindings, or widen the login's topic permissions on the upstream")
	add(stopped, shovel.SetAgain("upstream"))
	add(revoked, shovel.SetAgain("upstream")+", or unset --revoked-shovels")
	return list
}
