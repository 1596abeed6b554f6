package auth

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/ldap"
	"github.com/warrenmq/warren/broker/internal/auth/throttle"
	"github.com/warrenmq/warren/broker/internal/auth/webservice"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/fsm"
)

// ldapTag lets LDAP check the logins of a stored user who has no password. Without it, such a user is
// for certificates or tokens, and an entry of the same name must not gain its permissions.
const ldapTag = "ldap"

// nativePatience gets the answer to a native client before it abandons its handshake after 2 s.
const nativePatience = 1500 * time.Millisecond

// Providers adds LDAP or a web service to a TokenVerifier, which may be nil. NewAuthenticator takes it
// apart, so that the public broker.Config needs no further field of an internal type.
type Providers struct {
	TokenVerifier
	LDAP    *ldap.Client
	Service *webservice.Client
	Open    *OpenLogins // shared with the node's holder; may be nil
}

func delegatesToLDAP(user fsm.UserInfo) bool {
	return user.Hash == "" && slices.ContainsFunc(user.Tags, func(tag string) bool { return strings.EqualFold(tag, ldapTag) })
}

// usesLDAP reports whether LDAP checks a login. It never sees the passwords of other stored users.
func (a *Authenticator) usesLDAP(l Login) bool {
	if a.ldap == nil || l.Method != ByPassword {
		return false
	}
	return !slices.ContainsFunc(a.directory.namesakes(l.User), func(user fsm.UserInfo) bool { return !delegatesToLDAP(user) })
}

// userCheck returns a function that checks a login against the current state. However often it is
// called, it asks LDAP or the web service at most once, because each wrong password counts towards a
// lockout there.
func (a *Authenticator) userCheck(ctx context.Context, l Login, attempt throttle.Attempt) func() (*Identity, *LoginError) {
	var user *ldap.User
	var failure *LoginError
	return func() (id *Identity, refusal *LoginError) {
		if a.usesService(l) {
			if failure == nil {
				id, failure = a.askService(ctx, l, attempt)
			}
			if id != nil || failure != nil {
				return id, failure
			}
		}
		if !a.usesLDAP(l) {
			return a.checkUser(ctx, l, attempt)
		}
		if user == nil && failure == nil {
			user, failure = a.askLDAP(ctx, l, attempt)
		}
		if failure != nil {
			return nil, failure
		}
		id, refusal = a.directory.ldapIdentity(l.User, user, isLoopback(l.Peer))
		if id != nil && id.Name != l.User && a.directory.state.FeatureLevel() >= fsm.LevelAliases {
			id.alias = strings.Clone(l.User) // which may share its memory with the password
		}
		return id, refusal
	}
}

// patienceOf returns how long a login waits for an answer that its client would ask for again, or 0.
func patienceOf(l Login) time.Duration {
	if l.patience == 0 && protocols.Named(l.Protocol).RetriesSlowLogins() {
		return nativePatience
	}
	return l.patience
}

func (a *Authenticator) askLDAP(ctx context.Context, l Login, attempt throttle.Attempt) (*ldap.User, *LoginError) {
	ctx, end := a.providerWaits.begin(ctx)
	defer end()
	var throttled *LoginError
	user, err := a.ldap.Login(ctx, ldap.Attempt{Name: l.User, Password: l.Secret, Patience: patienceOf(l),
		Mismatch: a.mismatch(l, attempt),
		Admit: func() bool {
			throttled = a.admit(attempt)
			return throttled == nil
		}})
	switch {
	case err == nil:
		return user, nil
	case errors.Is(err, ldap.ErrNotAdmitted):
		return nil, throttled
	case errors.Is(err, ldap.ErrRefused):
		return nil, refuse(err.Error())
	}
	// The wording is protocol: the warren command matches its start.
	return nil, outage(err, "the LDAP directory is unavailable; try again later, or see the node's log")
}

// ldapIdentity returns the identity of a user whom LDAP has authenticated.
func (d *Directory) ldapIdentity(login string, user *ldap.User, local bool) (*Identity, *LoginError) {
	isNamesake := func(name string) bool { return ldap.Fold(name) == ldap.Fold(user.Name) }
	switch stored := d.namesakes(user.Name); {
	case !local && slices.ContainsFunc(d.settings.LoopbackUsers, isNamesake):
		return nil, refuse(onlyLoopback)
	case len(stored) > 1:
		return nil, refuse(ambiguity(stored))
	case len(stored) == 1 && delegatesToLDAP(stored[0]) && strings.EqualFold(stored[0].Name, user.Name):
		return &Identity{Name: stored[0].Name, kind: storedUser, number: stored[0].Number, local: local}, nil
	case len(stored) == 1:
		return nil, refuse("the name of the LDAP entry belongs to the stored user '" + stored[0].Name + "'")
	case len(d.namesakes(login)) > 0: // grants must not replace that user's rights
		return nil, refuse("the user is stored as '" + login + "', but its name in the LDAP directory is '" + user.Name +
			"'; create the user with that name")
	case user.Rights == nil:
		return nil, refuse("LDAP accepts the password, but none of --ldap-grants applies, and there is no user '" +
			user.Name + "' with the tag " + ldapTag)
	}
	return &Identity{Name: user.Name, kind: tokenUser, number: grantedByLDAP, token: user.Rights, local: local}, nil
}

func ambiguity(stored []fsm.UserInfo) string {
	return "LDAP cannot tell the stored users '" + stored[0].Name + "' and '" + stored[1].Name + "' apart; delete one"
}

// whyNotLDAP explains for the log why LDAP has not checked a password that was refused.
func (d *Directory) whyNotLDAP(name string) string {
	switch stored := d.namesakes(name); {
	case len(stored) > 1:
		return wrongPassword + "; " + ambiguity(stored)
	case len(stored) == 0 || d.IsDefaultUser(stored[0].Name):
		return wrongPassword
	case stored[0].Hash == "":
		return "the stored user '" + stored[0].Name + "' has no password; give it the tag " + ldapTag + " if LDAP should check its logins"
	default:
		return wrongPassword + "; LDAP was not asked, because the stored user '" + stored[0].Name + "' has a password"
	}
}
