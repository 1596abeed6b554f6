package auth

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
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
	AccessDefaults() fsm.AccessDefaults
	Permission(vhost uint64, user string) (fsm.PermissionInfo, bool)
	UserTopicPermissions(vhost uint64, user string) []fsm.TopicPermissionInfo
}

// Guest is the name and password of the default user unless others are configured.
const Guest = "guest"

// The modes of anonymous access.
const (
	AnonymousAny      = "any"
	AnonymousLoopback = "loopback"
	AnonymousNone     = "none"
)

// Settings holds a node's own access settings.
type Settings struct {
	DefaultUser, DefaultPassword string
	LoopbackUsers, RefusedLogins []string
	Anonymous                    string // "" derives the mode from the cluster's state
}

// Directory combines the stored users with the node's settings. Safe for concurrent use.
type Directory struct {
	settings  Settings
	state     State
	service   *webservice.Client // nil without HTTP authentication; set by NewAuthenticator
	patterns  patternCache
	spellings spellings
	// hasher checks only adoption records, so that it never waits behind logins.
	hasher   *password.Hasher
	adoption atomic.Pointer[adoptionCheck]
	founder  atomic.Bool
}

// adoptionCheck remembers whether an adoption's hash is that of the configured password.
type adoptionCheck struct {
	hash    string
	matches bool
}

// NewDirectory returns a directory that has only the default user until Attach is called.
func NewDirectory(s Settings) *Directory {
	return &Directory{settings: s, state: fsm.New(fsm.Options{}), hasher: password.NewHasher()}
}

// Attach sets the state that holds the stored users. Call it before any concurrent use.
func (d *Directory) Attach(state State) { d.state = state }

// SetFounder records that this process formed the cluster. The cluster then counts as new here
// even before the replicated state can say so.
func (d *Directory) SetFounder() { d.founder.Store(true) }

// IsFounder reports whether SetFounder was called.
func (d *Directory) IsFounder() bool { return d.founder.Load() }

// Anonymous returns the mode of anonymous access that is in effect. Without a setting, a cluster
// that predates access control or has no password stays open, so that its clients keep working.
func (d *Directory) Anonymous() string {
	if d.settings.Anonymous != "" {
		return d.settings.Anonymous
	}
	if d.settings.DefaultPassword == Guest {
		return AnonymousAny
	}
	switch defaults := d.state.AccessDefaults(); {
	case !defaults.NewCluster && !d.IsFounder():
		return AnonymousAny
	case defaults.UsersCreated:
		return AnonymousNone
	}
	return AnonymousLoopback
}

// admitAnonymous returns an error unless an anonymous client may connect. An unknown mode admits
// no client.
func (d *Directory) admitAnonymous(local bool) error {
	switch mode := d.Anonymous(); {
	case mode == AnonymousAny, mode == AnonymousLoopback && local:
		return nil
	case mode == AnonymousLoopback:
		return errors.New("anonymous access is allowed only from the node's own host; log in as a user")
	}
	return errors.New("anonymous access is disabled; log in as a user")
}

// DefaultUser returns the name of the default user, and whether the settings define that user now.
// They do not once the user has been adopted with the configured password. The first call after an
// adoption computes a slow hash.
func (d *Directory) DefaultUser() (name string, active bool) {
	name = d.settings.DefaultUser
	record, adopted := d.state.Adoption(name)
	if !adopted {
		return name, true
	}
	check := d.adoption.Load()
	if check == nil || check.hash != record.Hash {
		hash := password.Hash{Algorithm: record.Algorithm, Text: record.Hash}
		matches, err := d.hasher.Verify(context.Background(), hash, d.settings.DefaultPassword, nil)
		if err != nil {
			return name, false // a deleted user must not return because of an error
		}
		check = &adoptionCheck{record.Hash, matches}
		d.adoption.Store(check)
	}
	return name, !check.matches
}

// IsDefaultUser reports whether the settings define the named user now. Such a user takes the place
// of a stored user of the same name.
func (d *Directory) IsDefaultUser(name string) bool {
	if name != d.settings.DefaultUser {
		return false
	}
	_, active := d.DefaultUser()
	return active
}

// GuestExposed reports whether other hosts can log in with the well-known password.
func (d *Directory) GuestExposed() bool {
	return !slices.Contains(d.settings.LoopbackUsers, d.settings.DefaultUser) && d.HasGuestPassword()
}

// HasGuestPassword reports whether the default user exists and has the well-known password.
func (d *Directory) HasGuestPassword() bool {
	s := &d.settings
	return s.DefaultPassword == Guest && !d.service.ChecksAllPasswords() &&
		(d.IsDefaultUser(s.DefaultUser) || !d.adoptedUserChanged())
}

// adoptedUserChanged reports whether the adopted default user has since been deleted or given
// another password.
func (d *Directory) adoptedUserChanged() bool {
	record, _ := d.state.Adoption(d.settings.DefaultUser)
	user, ok := d.state.User(d.settings.DefaultUser)
	return !ok || user.Hash != record.Hash
}

// IsDefaultPassword reports whether secret is the configured password.
func (d *Directory) IsDefaultPassword(secret string) bool {
	return constantTimeEqual(secret, d.settings.DefaultPassword)
}

// Adopt returns the command that turns the default user into a stored user. It returns nil if name
// is not that of the default user, or if the user is already stored.
func (d *Directory) Adopt(ctx context.Context, name string) (*fsm.AdoptDefaultUser, error) {
	// Read the record first: if another adoption follows, the command then has no effect.
	previous, _ := d.state.Adoption(name)
	if !d.IsDefaultUser(name) {
		return nil, nil
	}
	hash, err := d.hasher.Hash(ctx, d.settings.DefaultPassword)
	if err != nil {
		return nil, fmt.Errorf("hash the default user's password: %w", err)
	}
	return &fsm.AdoptDefaultUser{Name: name, Algorithm: hash.Algorithm, Hash: hash.Text, Previous: previous.Hash}, nil
}

var administratorTags = []string{AdministratorTag}

// Resolve returns the user behind an identity as of now. Its error, which is safe to show to the
// client, says why the identity is no longer valid.
func (d *Directory) Resolve(id *Identity) (*Principal, error) {
	unrestricted := func() (*Principal, error) {
		p := d.principal(id.Name, administratorTags)
		p.unrestricted = true
		return p, nil
	}
	if id.token != nil && id.Expired(time.Now()) {
		return nil, errors.New("the access token has expired")
	}
	number := id.number
	switch id.kind {
	case embeddingProgram:
		p, _ := unrestricted()
		p.roles |= Impersonator
		return p, nil
	case anonymousClient:
		if err := d.admitAnonymous(id.local); err != nil {
			return nil, err
		}
		return unrestricted()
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
			return unrestricted()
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

// CheckPassword returns an error if the user's password has changed since the login. A node that
// lags may accept an old password, and become the leader before the client opens its session.
func (d *Directory) CheckPassword(id *Identity) error {
	user, _ := d.state.User(id.Name)
	changed := id.hash != "" && user.Hash != id.hash ||
		id.kind == defaultUser && !d.IsDefaultUser(id.Name) && d.adoptedUserChanged()
	if changed {
		return fmt.Errorf("the password of user '%s' has changed; log in again", id.Name)
	}
	return nil
}
