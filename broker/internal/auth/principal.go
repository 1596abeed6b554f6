package auth

import (
	"github.com/warrenmq/warren/broker/internal/auth/oauth"
	"github.com/warrenmq/warren/broker/internal/auth/webservice"
	"github.com/warrenmq/warren/fsm"
)

// Principal is a user with its tags at one moment. It is immutable.
type Principal struct {
	Name string
	Tags []string

	roles        Role
	unrestricted bool // has every permission in every vhost
	token        *oauth.Token
	service      *webservice.User
	directory    *Directory // nil if the principal has no rights at all
}

// Is reports whether the user has a role.
func (p *Principal) Is(role Role) bool { return p.roles&role != 0 }

// IsStored reports whether the user's permissions come from the replicated state.
func (p *Principal) IsStored() bool {
	return p.directory != nil && !p.unrestricted && p.token == nil && p.service == nil
}

// IsStoredOrDefault reports whether p is a stored user or the default user, and not a namesake.
func IsStoredOrDefault(p *Principal) bool {
	return p.IsStored() || p.unrestricted && p.directory.IsDefaultUser(p.Name)
}

// HasVhost reports whether the user has a permission entry for a vhost, and so may connect to it.
// For a user of the web service, it is false until the service has been asked about the vhost.
func (p *Principal) HasVhost(v fsm.VhostInfo) bool {
	switch {
	case p.directory == nil || v.Number == 0:
		return false
	case p.unrestricted:
		return true
	case p.token != nil:
		return p.token.HasVhost(v.Name)
	case p.service != nil:
		return p.service.HasVhost(v.Name)
	}
	_, ok := p.directory.state.Permission(v.Number, p.Name)
	return ok
}

// SeesVhost reports whether the user may know that a vhost exists, and its message totals.
func (p *Principal) SeesVhost(v fsm.VhostInfo) bool { return p.Is(Monitoring) || p.HasVhost(v) }

// SeesContents reports whether the user may list all objects of a vhost.
func (p *Principal) SeesContents(v fsm.VhostInfo) bool {
	return p.Is(Administrator) || p.Is(Management) && p.HasVhost(v)
}

// SeesConnectionsOf reports whether the user may see the connections and channels of a user.
func (p *Principal) SeesConnectionsOf(user string) bool {
	return p.Is(Monitoring) || p.directory != nil && user == p.Name
}
