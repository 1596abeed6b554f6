package shovel

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/fsm"
)

// namedPerKind limits the shovels that Problems names for each kind of problem.
const namedPerKind = 3

// RefusedAdvice is the remedy for a shovel or a link whose destination refuses messages.
const RefusedAdvice = "consume from the full queue, raise its limit, or delete it"

// problemKind collects the shovels that have one kind of problem.
type problemKind struct {
	advice string
	named  []nodeinfo.Problem
	more   int
}

func (k *problemKind) add(s *Status, effect, cause string) {
	if len(k.named) == namedPerKind {
		k.more++
		return
	}
	k.named = append(k.named, nodeinfo.Problem{Advice: k.advice,
		Summary: fmt.Sprintf("shovel %.60q in vhost %.60q %s%s", s.Name, s.Vhost.Name, effect, cause)})
}

// leftovers remembers the latest queues that shovels have left at their sources. Safe for concurrent use.
type leftovers struct {
	mu   sync.Mutex
	list []leftover // guarded by mu; oldest first
}

type leftover struct {
	summary string
	at      time.Time
}

func (l *leftovers) add(p *fsm.ParameterInfo, queue string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	summary := fmt.Sprintf("shovel %.60q in vhost %.60q has left the queue %.60q at its source", p.Name, p.Vhost.Name, queue)
	l.list = append(slices.Delete(l.list, 0, max(len(l.list)+1-namedPerKind, 0)), leftover{summary, time.Now()})
}

// problems reports each queue for keepHistory, because a remote one cannot be watched.
func (l *leftovers) problems() (list []nodeinfo.Problem) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, q := range l.list {
		if time.Since(q.at) < keepHistory {
			list = append(list, nodeinfo.Problem{Summary: q.summary,
				Advice: "move its messages and delete it, unless you have done so; this node's log names all such queues"})
		}
	}
	return list
}

// Problems names the shovels that have outlived a vhost, a user or a permission, those that wait
// for a shared resource, a full queue or a binding, and those that drop a queue's messages without having
// been told to. It does not wait for the Runner.
func Problems(r *Runner) (list []nodeinfo.Problem) {
	jobs := r.defined.Load()
	if jobs == nil {
		return nil
	}
	list = append(r.holdProblems(), r.leftovers.problems()...)
	revoked := problemKind{advice: SetAgain(spec.Component) + ", or unset --revoked-shovels"}
	stopped := problemKind{advice: SetAgain(spec.Component)}
	waiting := problemKind{advice: "delete shovels, and set max-shovels for the vhosts that have the most"}
	starved := problemKind{advice: "check the destinations of other shovels, or raise --memory"}
	refused := problemKind{advice: RefusedAdvice}
	unrouted := problemKind{advice: "bind a queue, or correct the shovel's exchange or key; " +
		"to discard such messages, set it with dest-unroutable=drop"}
	dropping := problemKind{advice: "bind a queue, and set the shovel again with dest-unroutable=wait, or with drop " +
		"to accept this; the messages of a local queue are in the trash"}
	for _, j := range *jobs {
		switch s := j.status.snapshot(); {
		case j.managed != nil || j.held:
		case j.stopCause != "":
			stopped.add(&s, "is stopped: ", j.stopCause)
		case s.Revocation != "":
			revoked.add(&s, "keeps running: ", s.Revocation)
		case j.status.waiting.Load():
			waiting.add(&s, "waits for a slot", "")
		case j.status.progress.starved.Load():
			starved.add(&s, "waits for memory", "")
		case s.unrouted:
			unrouted.add(&s, "is delayed: ", s.refused)
		case s.refused != "":
			refused.add(&s, "is delayed: ", s.refused)
		case s.Dropped > 0 && time.Since(s.lastDrop.at) < keepHistory && s.Spec.MovesToExchange() &&
			s.Spec.Destination.Unroutable == "":
			dropping.add(&s, fmt.Sprintf("has dropped %d messages: ", s.Dropped), s.lastDrop.route)
		}
	}
	for _, k := range []problemKind{revoked, stopped, waiting, starved, unrouted, refused, dropping} {
		if k.more > 0 {
			k.named[len(k.named)-1].Summary += fmt.Sprintf(" (and %d more; see /api/shovels)", k.more)
		}
		list = append(list, k.named...)
	}
	return list
}
