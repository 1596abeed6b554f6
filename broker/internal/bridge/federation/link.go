package federation

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/bridge/shovel"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	exchangeKind = "exchange"
	queueKind    = "queue"
)

var errDeleted = errors.New("the federated exchange or queue was deleted")

// identity distinguishes the links of a vhost.
type identity struct {
	cluster       string // this one's name
	kind          string
	local, remote string // the object's name here and on the upstream
	upstream      string
}

func identify(cluster string, o object, u *upstream) identity {
	remote := u.Exchange
	if o.kind == queueKind {
		remote = u.Queue
	}
	return identity{cluster, o.kind, o.name, cmp.Or(remote, o.name), u.parameter.Name}
}

func (id identity) anyUpstream() identity {
	id.upstream = ""
	return id
}

// link is the shovel.Driver for one object and one upstream. It is replaced if either changes.
type link struct {
	shovel.Managed
	identity
	number   uint64 // of the object
	settings spec.LinkSettings
	watch    broker.ParameterWatch

	lossWarning atomic.Pointer[string] // why the upstream's queue can drop messages, or ""

	// The following are for exchanges.
	bindingsVersion uint64        // belongs to the Planner
	bindingsChanged chan struct{} // capacity 1
	memory          bindingMemory
	attached        atomic.Bool
	established     atomic.Bool          // it, or its predecessor on this or another leader, may have used the queue
	site            atomic.Pointer[site] // where it last connected
	owner           atomic.Bool          // the current connection has found the queue to be this cluster's
	takeOver        atomic.Bool          // the next connection may take the queue from another cluster
	// removed is set once the link no longer needs its queue, to the remaining links that may share that.
	removed        atomic.Pointer[[]*link]
	useFanout      atomic.Bool // the upstream has refused the type x-federation-upstream
	warning        atomic.Pointer[string]
	refused        atomic.Int64 // the number of bindings that the upstream's topic permissions forbid
	reportLeftover func(l *link, reason string)
}

// site identifies a vhost of an upstream, which can have many addresses.
type site struct{ cluster, vhost string }

func newLink(id identity, o object, u *upstream, watch broker.ParameterWatch, reportLeftover func(*link, string)) *link {
	vhost := u.parameter.Vhost.Name
	s := &spec.Spec{AckMode: spec.OnConfirm, ReconnectDelay: u.ReconnectDelay,
		Source: spec.Source{End: spec.End{URIs: u.URIs, Predeclared: true}, Prefetch: u.Prefetch,
			ConsumerTag: shorten(cmp.Or(u.ConsumerTag, "federation-link-"+id.upstream), fsm.MaxNameBytes)},
		Destination: spec.Destination{End: spec.End{URIs: []spec.URI{{Local: true, Vhost: vhost}}, Predeclared: true}}}
	if o.kind == queueKind {
		s.Destination.Queue, s.Destination.KeepRoute = o.name, true
		s.Source.ConsumerArguments = encode(amqp091.Map{"x-priority": int64(-1)})
	} else {
		s.Destination.Exchange = &o.name
	}
	l := &link{identity: id, number: o.number, settings: u.LinkSettings, watch: watch,
		bindingsChanged: make(chan struct{}, 1), reportLeftover: reportLeftover}
	l.Managed = shovel.Managed{ID: digest(fmt.Sprintf("%q %q", vhost, id)), Parameter: u.parameter, Spec: s, Driver: l}
	l.Title = fmt.Sprintf("Federation link %s of %s %s from %s", l.ID, o.kind, o.name, id.upstream)
	return l
}

func digest(text string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(text))) }

// shorten keeps a name within a number of bytes, and distinct from others.
func shorten(name string, bytes int) string {
	if len(name) <= bytes {
		return name
	}
	suffix := "~" + digest(name)
	return strings.ToValidUTF8(name[:bytes-len(suffix)], "") + suffix
}

// Attach implements shovel.Driver.
func (l *link) Attach(ctx context.Context, c shovel.Control, u spec.URI) (*shovel.Attachment, error) {
	at := site{c.Cluster(), u.Vhost}
	l.site.Store(&at)
	l.warning.Store(nil)
	if at == (site{l.cluster, l.Parameter.Vhost.Name}) && l.local == l.remote {
		l.warning.Store(new("the upstream has this cluster's name and vhost; correct its uri, or rename a cluster"))
	}
	if l.kind == queueKind {
		return l.attachQueue(ctx, c, u)
	}
	return l.attachExchange(ctx, c, u)
}

// vouch removes a user_id, which consumers take as verified, unless the upstream is trusted.
func (l *link) vouch(p amqp091.PropertyBytes) amqp091.PropertyBytes {
	if !l.settings.TrustUserID && p.Has(amqp091.PropertyUserID) {
		return p.AppendWith(nil, amqp091.PropertyUserID, nil)
	}
	return p
}
