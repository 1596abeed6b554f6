package auth

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/password"
	"github.com/warrenmq/warren/broker/internal/auth/webservice"
	"github.com/warrenmq/warren/fsm"
)

// State is the part of the replicated state that holds users. *fsm.Machine implements it.
type State interface {
	FeatureLevel() uint16
	User(name string) (fsm.UserInfo, bool)
	Users() []fsm.UserInfo
	Vhosts() []fsm.VhostInfo
	Adoption(name string) (fsm.Adoption, bool)
	DefaultLogins() fsm.DefaultLogins
	AccessDefaults() fsm.AccessDefaults
	Permission(vhost uint64, user string) (fsm.PermissionInfo, bool)
	UserTopicPermissions(vhost uint64, user string) []fsm.TopicPermissionInfo
	ConsoleKey() string
	LoggedOut(session uint64) bool
}

// Settings holds a node's own access settings.
type Settings struct {
	DefaultUser, DefaultPassword string // "" if not given
	LoopbackUsers, RefusedLogins []string
	Anonymous                    string // a mode, or ""
	FastDefaultHash              bool   // see broker.Config
}

// Directory combines the stored users with the node's settings. Safe for concurrent use.
type Directory struct {
	settings  Settings
	state     State
	service   *webservice.Client // nil without HTTP authentication; set by NewAuthenticator
	patterns  patternCache
	spellings spellings
	// hasher checks no password of a client, so that it never waits behind logins.
	hasher *password.Hasher

	loginStored     chan struct{} // closed once the cluster is known to have the login of the settings
	markLoginStored func()
}

// NewDirectory returns a directory that has only the default user until Attach is called.
func NewDirectory(s Settings) *Directory {
	stored := make(chan struct{})
	return &Directory{settings: s, state: fsm.New(fsm.Options{}), hasher: password.NewHasher(),
		loginStored: stored, markLoginStored: sync.OnceFunc(func() { close(stored) })}
}

// Attach sets the state that holds the stored users. Call it before any concurrent use.
func (d *Directory) Attach(state State) { d.state = state }

var administratorTags = []string{AdministratorTag}

// Resolve returns the user behind an identity as of now. Its error, which is safe to show to the
// client, says why the identity is no longer valid.
func (d *Directory) Resolve(id *Identity) (*Principal, error) {
	if id.token != nil && id.Expired(time.Now()) {
		return nil, errors.New("the access token has expired")
	}
	if id.console != 0 && d.state.LoggedOut(id.console) {
		return nil, errors.New(sessionEnded)
	}
	number := id.number
	switch id.kind {
	case embeddingProgram:
		p := d.unrestricted(id.Name)
		p.roles |= Impersonator
		return p, nil
	case anonymousClient:
		return d.resolveAnonymous(id)
	case tokenUser:
		if id.hasLDAPRights() && len(d.namesakes(id.Name)) > 0 {
			return nil, fmt.Errorf("a stored user has replaced the LDAP user '%s'", id.Name)
		}
		p := d.principal(id.Name, id.token.Tags)
		p.token = id.token
		return p, nil
	case serviceUser:
		return d.resolveServiceUser(id)
	case defaultUser:
		if d.IsDefaultUser(id.Name) {
			return d.unrestricted(id.Name), nil
		}
		record, _ := d.state.Adoption(id.Name)
		number = record.Number
	}
	user, ok := d.state.User(id.Name)
	if !ok || user.Number != number {
		return nil, fmt.Errorf("user '%s' is deleted", id.Name)
	}
	if id.token != nil { // as in RabbitMQ
		user.Tags = slices.Compact(slices.Sorted(slices.Values(slices.Concat(user.Tags, id.token.Tags))))
	}
	return d.principal(id.Name, user.Tags), nil
}

func (d *Directory) principal(name string, tags []string) *Principal {
	return &Principal{Name: name, Tags: tags, roles: rolesOf(tags), directory: d}
}

// unrestricted returns an administrator with every permission in every vhost.
func (d *Directory) unrestricted(name string) *Principal {
	p := d.principal(name, administratorTags)
	p.unrestricted = true
	return p
}

// CheckPassword returns an error if the user's password has changed since the login. A node that
// lags may accept an old password, and become the leader before the client opens its session.
func (d *Directory) CheckPassword(id *Identity) error {
	user, _ := d.state.User(id.Name)
	changed := id.hash != "" && user.Hash != id.hash
	if id.kind == defaultUser && d.IsDefaultUser(id.Name) {
		changed = d.defaultPasswordChanged(id)
	} else if id.kind == defaultUser {
		changed = changed || d.adoptedUserChanged(id.Name) || d.defaultPasswordChanged(id)
	}
	if changed {
		return fmt.Errorf("the password of user '%s' has changed; log in again", id.Name)
	}
	return nil
}
