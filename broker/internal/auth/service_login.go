package auth

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/internal/auth/ldap"
	"github.com/warrenmq/warren/broker/internal/auth/throttle"
	"github.com/warrenmq/warren/broker/internal/auth/webservice"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/fsm"
)

// ServiceUnavailable tells a client that the web service has not decided. The CLI matches its start.
const ServiceUnavailable = "the authentication service is unavailable; try again later, or see the node's log"

// usesService reports whether the web service checks a login. Unless it replaces the stored users, it
// never sees their passwords.
func (a *Authenticator) usesService(l Login) bool {
	return a.service != nil && l.Method == ByPassword &&
		(a.service.ChecksAllPasswords() || len(a.directory.namesakes(l.User)) == 0)
}

// askService checks a login for which usesService was true. It returns neither an identity nor an error
// if that has changed.
func (a *Authenticator) askService(ctx context.Context, l Login, attempt throttle.Attempt) (*Identity, *LoginError) {
	local, protocol := isLoopback(l.Peer), protocols.Named(l.Protocol)
	isNamesake := func(name string) bool { return ldap.Fold(name) == ldap.Fold(l.User) }
	switch {
	case !local && slices.ContainsFunc(a.directory.settings.LoopbackUsers, isNamesake):
		return nil, refuse(onlyLoopback)
	case protocol.IsMQTT() && l.Secret == "": // as in RabbitMQ, so a service may not expect it
		return nil, refuse("the client sent no password")
	}
	question := webservice.Attempt{Name: strings.Clone(l.User), Password: strings.Clone(l.Secret), Vhost: l.Vhost,
		ClientID: l.ClientID, Patience: patienceOf(l), Mismatch: a.mismatch(l, attempt),
		Admit: func() bool { return a.admit(attempt) == nil }}
	// A node that lags may not know a stored user yet.
	if !a.service.Remembers(question) && errors.Is(a.catchUp(ctx), ErrOutdated) {
		return nil, explain(Unavailable, noLeader)
	}
	if !a.usesService(l) {
		return nil, nil
	}
	waiting, end := a.providerWaits.begin(ctx)
	defer end()
	if !AwaitLevel(waiting, a.directory.state.FeatureLevel, fsm.LevelHTTPAuth) {
		return nil, explain(Unavailable, fmt.Sprintf("HTTP authentication needs feature level %d: upgrade every node "+
			"and unset --max-feature-level", fsm.LevelHTTPAuth))
	}
	tags, err := a.service.Login(waiting, question)
	switch {
	case errors.Is(err, webservice.ErrDenied):
		return nil, refuse(err.Error())
	case errors.Is(err, webservice.ErrNotAdmitted):
		return nil, throttled(throttleDelay)
	case err != nil:
		return nil, outage(err, ServiceUnavailable)
	}
	user := &webservice.User{Name: question.Name, Tags: tags, IP: "unknown", ClientID: strings.Clone(l.ClientID),
		Decisions: new(webservice.Decisions)}
	if at, err := netip.ParseAddrPort(l.Peer); err == nil {
		user.IP = at.Addr().Unmap().WithZone("").String()
	}
	if netio.RelayFrom(ctx) != "" { // the identity serves only this request
		user.LimitWait = a.providerWaits.enter
	}
	return &Identity{Name: user.Name, kind: serviceUser, local: local, service: user}, nil
}

// resolveServiceUser is Resolve for a serviceUser.
func (d *Directory) resolveServiceUser(id *Identity) (*Principal, error) {
	switch {
	case d.service == nil:
		return nil, errors.New("the leader has no settings for HTTP authentication")
	case !d.service.ChecksAllPasswords() && len(d.namesakes(id.Name)) > 0:
		return nil, fmt.Errorf("a stored user has replaced the user '%s' of the authentication service", id.Name)
	}
	p := d.principal(id.Name, strings.Fields(id.service.Tags))
	p.service = id.service
	return p, nil
}

// ServiceUser returns the login that the web service has accepted, or nil for any other identity.
func ServiceUser(id *Identity) *webservice.User { return id.service }

// DecisionsOf returns the answers that a user of the web service has received, or nil for any other.
func DecisionsOf(id *Identity) *webservice.Decisions {
	if id.service == nil {
		return nil
	}
	return id.service.Decisions
}

// ServiceOf returns the service that decides a principal's permissions, and its user there. Both are
// nil for any other principal.
func ServiceOf(p *Principal) (*webservice.Client, *webservice.User) {
	if p.service == nil {
		return nil, nil
	}
	return p.directory.service, p.service
}

// Service returns the web service that d's users may come from, or nil.
func Service(d *Directory) *webservice.Client { return d.service }

// VhostNames returns the names of all vhosts in the state from which p was resolved.
func VhostNames(p *Principal) (names []string) {
	for _, v := range p.directory.state.Vhosts() {
		names = append(names, v.Name)
	}
	return names
}
