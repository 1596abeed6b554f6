package shovel

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Managed is a shovel that another component defines: a federation link. It shares slots and memory
// with the others, but is not listed among them. It is immutable.
type Managed struct {
	ID        string            // unique in its vhost
	Title     string            // for connections and logs
	Parameter fsm.ParameterInfo // whose setter and ties apply
	Spec      *spec.Spec        // without the source queue
	Driver    Driver
}

// Driver supplies what the Spec of a managed shovel cannot express.
type Driver interface {
	// Attach prepares the source at the start of an attempt.
	Attach(ctx context.Context, c Control, u spec.URI) (*Attachment, error)
	// Detach follows each call of Attach, before its Control is closed.
	Detach(c Control, u spec.URI)
}

// Attachment holds what a Driver adds to one attempt.
type Attachment struct {
	Queue string // to consume
	Poll  bool   // see spec.Source
	// Lossy is set if the queue drops what it requeues. The shovel then takes one message at a time.
	Lossy bool
	// Rewrite changes a delivery, but not its bytes. If it returns false, the message is only acknowledged.
	Rewrite func(*Delivery) bool
	// Demand, if not nil, decides when messages are taken.
	Demand Demand
	// Follow, if not nil, may use the Control until stop is closed. Otherwise that is closed at once.
	Follow func(ctx context.Context, stop <-chan struct{}) error
}

// Delivery is what Attachment.Rewrite sees of a message.
type Delivery struct {
	Exchange, RoutingKey string
	Redelivered          bool
	Properties           amqp091.PropertyBytes
}

func (a *Attachment) rewrite(m *message) {
	d := Delivery{m.exchange, m.routingKey, m.redelivered || m.repeated, withoutDeliveryCounts(m.properties, m.redelivered)}
	if m.confirmed = !a.Rewrite(&d); m.confirmed && m.unreserve != nil {
		m.unreserve()
	}
	m.exchange, m.routingKey, m.properties = d.Exchange, d.RoutingKey, d.Properties
}

// attach connects to the first URI that accepts it, and sets attachment and detach.
func (s *shovel) attach(ctx context.Context, uris []spec.URI) (spec.URI, error) {
	control, u, err := openFirst(uris, func(u spec.URI) (Control, error) {
		return openControl(ctx, s.config, localEnd{s.config.Broker, u, s.connectionName("topology"), s.checkTie})
	})
	if err != nil {
		return u, err
	}
	s.detach = sync.OnceFunc(func() {
		s.managed.Driver.Detach(control, u)
		_ = control.close(s.draining)
	})
	if s.attachment, err = s.managed.Driver.Attach(s.draining, control, u); err != nil || s.attachment.Follow == nil {
		s.detach()
	}
	return u, err
}

func (s *shovel) attemptManaged() error {
	definition := *s.managed.Spec
	from := &definition.Source
	u, err := s.attach(s.running, from.URIs)
	if err != nil {
		return sourceError(err)
	}
	defer func() { s.detach() }()
	s.spec, from.URIs, from.Queue, from.Poll = &definition, []spec.URI{u}, s.attachment.Queue, s.attachment.Poll
	if s.attachment.Lossy {
		from.Prefetch = 1
	}
	return s.attempt()
}

// follow runs Attachment.Follow, if there is one, until stop is called. A failure ends the attempt, but
// only once the destination has taken the current batch. Until then, follow reconnects by itself.
func (s *shovel) follow(in *inbox) (stop func()) {
	if s.attachment == nil || s.attachment.Follow == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(s.running)
	var work sync.WaitGroup
	work.Go(func() {
		for err := s.attachment.Follow(s.draining, ctx.Done()); err != nil; {
			in.end(err)
			s.detach()
			if sleep(ctx, s.reconnectDelay()) != nil || s.admission.pacerAfter(err).wait(ctx, s.parameter.Vhost.Number) != nil {
				return
			}
			s.status.failed(fmt.Errorf("the link waits for its destination before it consumes again: %w", sourceError(err)))
			if _, err = s.attach(ctx, s.managed.Spec.Source.URIs); err == nil {
				err = s.attachment.Follow(s.draining, ctx.Done())
			}
		}
	})
	return func() {
		cancel()
		work.Wait()
	}
}

// standing is what the setter and the ties of a parameter mean for its managed shovels.
type standing struct {
	info                  fsm.ShovelInfo
	revocation, stopCause string
}

// updateManaged is update for all managed shovels. The caller holds mu.
func (r *Runner) updateManaged(watch broker.ParameterWatch, accessChanged bool) (jobs []*job) {
	if r.config.Managed == nil {
		return nil
	}
	before := r.standings
	r.standings = map[fsm.ParameterInfo]*standing{}
	for _, m := range r.config.Managed(watch) {
		now := r.standings[m.Parameter]
		if now == nil {
			p, _ := watch.Shovel(&m.Parameter) // if it has just changed, another reconcile follows
			p.ParameterInfo = m.Parameter
			if now = before[m.Parameter]; now == nil || accessChanged || !sameRecord(&now.info, &p) {
				now = &standing{info: p}
				now.revocation, now.stopCause = assess(watch, &p, m.Spec)
			}
			r.standings[m.Parameter] = now
		}
		j := r.jobs[key{m.Parameter.Vhost.Number, m.ID, true}]
		if j == nil || j.stopped || j.managed != m || j.released() {
			j = r.start(m.Parameter, m, watch, m.Spec, now.stopCause, new(progress))
		} else if j.stopCause != now.stopCause {
			j = r.start(m.Parameter, m, watch, m.Spec, now.stopCause, j.status.progress)
		}
		j.status.describe(&now.info, now.revocation)
		jobs = append(jobs, j)
	}
	return jobs
}

// Refresh makes VisitManaged reflect all applied changes. It fails unless the node is serving.
func Refresh(r *Runner) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.reconcile() == (broker.ParameterWatch{}) {
		return r.config.Broker.Refusal()
	}
	return nil
}

// VisitManaged calls visit for each managed shovel. It does not wait for the Runner.
func VisitManaged(r *Runner, visit func(Driver, Status)) {
	for _, j := range *cmp.Or(r.defined.Load(), new([]*job)) {
		if j.managed != nil {
			visit(j.managed.Driver, j.status.snapshot())
		}
	}
}

// RestartManaged is Runner.Restart for a managed shovel.
func RestartManaged(r *Runner, vhost fsm.VhostInfo, id string) bool {
	return r.restart(key{vhost.Number, id, true})
}

// UpstreamAccess returns why the links of an upstream are stopped, and why they no longer use one of
// its URIs. Each may be "".
func UpstreamAccess(watch broker.ParameterWatch, p *fsm.ShovelInfo) (stopped, lostURI string) {
	u, err := spec.ParseUpstream(p.Value, p.Vhost.Name)
	if err != nil {
		return "", ""
	}
	status := Status{info: p, Spec: &spec.Spec{Source: spec.Source{End: spec.End{URIs: u.URIs}}}}
	_, stopped = assess(watch, p, status.Spec)
	return stopped, LostURI(&status)
}

func (m *Managed) connectionName(end string) string {
	return fmt.Sprintf("%s (%s, vhost %s)", m.Title, end, m.Parameter.Vhost.Name)
}
