package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/password"
	"github.com/warrenmq/warren/fsm"
)

// Guest is the name and password of the default user until others are configured.
const Guest = "guest"

// builtInLogin is the number of a defaultUser who logged in as guest on a node that knew of no
// other login. Older releases ignore the number.
const builtInLogin = math.MaxUint64

// newLoginTimeout limits how long a client with this node's new password waits until that is stored.
const newLoginTimeout = 2 * time.Second

// ErrReplacedLogin means that the settings have a login that the cluster has already replaced.
var ErrReplacedLogin = errors.New("the cluster has replaced this node's default password, which therefore stays " +
	"unused; give the current password, or one that was never used")

// SetsDefaultLogin reports whether the settings give the default user a login other than the built-in
// one. The built-in one counts as replaced by any other, so it is never stored.
func (s *Settings) SetsDefaultLogin() bool {
	return s.DefaultPassword != "" && (s.DefaultPassword != Guest || cmp.Or(s.DefaultUser, Guest) != Guest)
}

// LacksDefaultPassword reports whether the settings rename the default user without giving a password.
func (s *Settings) LacksDefaultPassword() bool {
	return s.DefaultPassword == "" && cmp.Or(s.DefaultUser, Guest) != Guest
}

// DefaultLogin is the name and the password of the default user.
type DefaultLogin struct {
	Name     string
	Password string        // "" if this node knows only the hash
	Hash     password.Hash // zero until the cluster stores the login
	Active   bool          // the user has not been adopted, so it takes the place of a stored one
}

// DefaultLogin returns the login that is in effect. The first call after a change of the login or an
// adoption computes a slow hash.
func (d *Directory) DefaultLogin() DefaultLogin {
	stored := d.state.DefaultLogins().Current()
	login := DefaultLogin{Hash: password.Hash{Algorithm: stored.Algorithm, Text: stored.Hash}}
	login.Name, login.Active = d.DefaultUser()
	if secret := d.configuredPassword(); stored.Hash == "" || d.settings.SetsDefaultLogin() && d.matches(login.Hash, secret) {
		login.Password = secret
	}
	return login
}

// configuredPassword returns the default user's password according to the settings, or "" if it has none.
func (d *Directory) configuredPassword() string {
	if d.settings.LacksDefaultPassword() {
		return ""
	}
	return cmp.Or(d.settings.DefaultPassword, Guest)
}

// matches compares a hash with a password that does not come from a client. An error is a mismatch.
func (d *Directory) matches(hash password.Hash, secret string) bool {
	matches, _ := d.hasher.Verify(context.Background(), hash, secret, nil)
	return matches
}

// DefaultUser returns the name of the default user, and whether that user exists as such. It does not
// once it has been adopted with its current password.
func (d *Directory) DefaultUser() (name string, active bool) {
	if stored := d.state.DefaultLogins().Current(); stored.Hash != "" {
		record, _ := d.state.Adoption(stored.Name)
		return stored.Name, record.Hash != stored.Hash
	}
	name = cmp.Or(d.settings.DefaultUser, Guest)
	record, adopted := d.state.Adoption(name)
	if !adopted || d.settings.LacksDefaultPassword() {
		return name, !d.settings.LacksDefaultPassword()
	}
	hash := password.Hash{Algorithm: record.Algorithm, Text: record.Hash}
	matches, err := d.hasher.Verify(context.Background(), hash, d.configuredPassword(), nil)
	return name, !matches && err == nil // a deleted user must not return because of an error
}

// DefaultName returns the name of the default user, even if that user has been changed or deleted.
func (d *Directory) DefaultName() string {
	return cmp.Or(d.state.DefaultLogins().Current().Name, d.settings.DefaultUser, Guest)
}

// IsDefaultUser reports whether the named user is the default user now. That user takes the place of
// a stored user of the same name.
func (d *Directory) IsDefaultUser(name string) bool {
	if name != d.DefaultName() {
		return false
	}
	_, active := d.DefaultUser()
	return active
}

// IsDefaultPassword reports whether secret is the default user's password. It may compute a slow
// hash, so it is not for logins.
func (d *Directory) IsDefaultPassword(secret string) bool {
	login := d.DefaultLogin()
	if login.Password != "" {
		return constantTimeEqual(secret, login.Password)
	}
	return d.matches(login.Hash, secret)
}

// hasGuestPassword reports whether the well-known password is that of the named default or stored user.
func (d *Directory) hasGuestPassword(name string) bool {
	if d.service.ChecksAllPasswords() {
		return false
	}
	if d.IsDefaultUser(name) {
		return d.IsDefaultPassword(Guest)
	}
	user, _ := d.state.User(name)
	return user.Hash != "" && d.matches(password.Hash{Algorithm: user.Algorithm, Text: user.Hash}, Guest)
}

// GuestLogins reports whether guest or the default user can log in with the well-known password on
// the node's own host, and from other hosts.
func (d *Directory) GuestLogins() (local, remote bool) {
	for _, name := range []string{Guest, d.DefaultName()} {
		if d.hasGuestPassword(name) {
			local, remote = true, remote || !slices.Contains(d.settings.LoopbackUsers, name)
		}
	}
	return local, remote
}

// Adopt returns the command that turns the default user into a stored user. It returns nil if name
// is not that of the default user, or if the user is already stored.
func (d *Directory) Adopt(ctx context.Context, name string) (_ *fsm.AdoptDefaultUser, err error) {
	// Read the record first: if another adoption follows, the command then has no effect.
	previous, _ := d.state.Adoption(name)
	if !d.IsDefaultUser(name) {
		return nil, nil
	}
	login := d.DefaultLogin()
	if login.Hash.Text == "" {
		if login.Hash, err = d.hasher.Hash(ctx, login.Password); err != nil {
			return nil, fmt.Errorf("hash the default user's password: %w", err)
		}
	}
	return &fsm.AdoptDefaultUser{Name: name, Algorithm: login.Hash.Algorithm, Hash: login.Hash.Text, Previous: previous.Hash}, nil
}

// NewDefaultLogin returns the command that stores the login of this node's settings. It returns nil
// if there is nothing to store, with ErrReplacedLogin if the login was in effect earlier. The command
// has no effect if this node's state is outdated.
func (d *Directory) NewDefaultLogin(ctx context.Context) (*fsm.SetDefaultLogin, error) {
	if !d.settings.SetsDefaultLogin() {
		return nil, nil
	}
	logins, secret := d.state.DefaultLogins(), d.settings.DefaultPassword
	for _, login := range slices.Backward(logins) {
		if login.Name != cmp.Or(d.settings.DefaultUser, login.Name) {
			continue
		}
		matches, err := d.hasher.Verify(ctx, password.Hash{Algorithm: login.Algorithm, Text: login.Hash}, secret, nil)
		if err != nil {
			return nil, err
		}
		if matches {
			d.markLoginStored()
			if login != logins.Current() {
				return nil, ErrReplacedLogin
			}
			return nil, nil
		}
	}
	name := cmp.Or(d.settings.DefaultUser, logins.Current().Name, Guest)
	record, adopted := d.state.Adoption(name)
	// A user that was adopted with this password stays changed or deleted, because the hashes are equal.
	hash, same, err := password.Hash{Algorithm: record.Algorithm, Text: record.Hash}, false, error(nil)
	if adopted {
		same, err = d.hasher.Verify(ctx, hash, secret, nil)
	}
	switch {
	case same || err != nil:
	case d.settings.FastDefaultHash:
		hash = password.ForRabbitMQ([4]byte{}, secret)
	default:
		hash, err = d.hasher.Hash(ctx, secret)
	}
	if err != nil {
		return nil, err
	}
	return &fsm.SetDefaultLogin{Name: name, Algorithm: hash.Algorithm, Hash: hash.Text,
		Previous: logins.Current().Hash, Adopted: record.Hash}, nil
}

// awaitNewLogin waits until the cluster has stored the login of this node's settings, if a client
// has just used that. It reports whether it is stored.
func (d *Directory) awaitNewLogin(ctx context.Context, l Login) bool {
	s := &d.settings
	if !s.SetsDefaultLogin() || d.state.DefaultLogins() == nil || l.User != cmp.Or(s.DefaultUser, d.DefaultName()) ||
		!constantTimeEqual(l.Secret, s.DefaultPassword) {
		return false
	}
	select {
	case <-d.loginStored:
		return true
	case <-time.After(newLoginTimeout):
	case <-ctx.Done():
	}
	return false
}

// defaultPasswordChanged reports whether the login of an identity of the default user has been
// replaced. An identity without a hash comes from a node that knew only its own settings, which are
// plausible only for the cluster's first login.
func (d *Directory) defaultPasswordChanged(id *Identity) bool {
	logins := d.state.DefaultLogins()
	if id.hash != "" {
		return id.hash != logins.Current().Hash
	}
	return len(logins) > 1 || len(logins) == 1 && id.number == builtInLogin
}

// adoptedUserChanged reports whether an adopted default user has since been deleted or given another
// password.
func (d *Directory) adoptedUserChanged(name string) bool {
	record, _ := d.state.Adoption(name)
	user, ok := d.state.User(name)
	return !ok || user.Hash != record.Hash
}
