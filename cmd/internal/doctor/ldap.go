package doctor

import (
	"context"
	"strings"
	"sync"

	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/broker/server"
)

const (
	checkLDAP       = "LDAP"
	checkLDAPUser   = "LDAP user"
	checkLDAPGroup  = "LDAP group"
	checkLDAPRights = "LDAP rights"
)

// LDAP checks each server of the directory from this host.
func LDAP(ctx context.Context, settings server.LDAP) []diagnosis.Result {
	results := make([]diagnosis.Result, len(settings.Servers))
	var work sync.WaitGroup
	for i, url := range settings.Servers {
		work.Go(func() { results[i] = checkLDAPServer(ctx, settings, url) })
	}
	work.Wait()
	return results
}

func checkLDAPServer(ctx context.Context, settings server.LDAP, url string) diagnosis.Result {
	settings.Servers = []string{url}
	if err := settings.Check(ctx); err != nil {
		return diagnosis.Found(checkLDAP, "%v", err).As(diagnosis.Fail, "check the server and the --ldap settings")
	}
	if settings.Plaintext && strings.HasPrefix(strings.ToLower(url), "ldap:") {
		return diagnosis.Found(checkLDAP, "%s gets passwords unencrypted", url).As(diagnosis.Warn, "use ldaps://, or unset --ldap-starttls")
	}
	return diagnosis.Found(checkLDAP, "%s is available", url)
}

// LDAPUser reports a user's entry, groups and rights. It checks the password unless that is "".
func LDAPUser(ctx context.Context, settings server.LDAP, name, password string) []diagnosis.Result {
	user, err := settings.Explain(ctx, name, password)
	if err != nil {
		return []diagnosis.Result{diagnosis.Found(checkLDAPUser, "%v", err).
			As(diagnosis.Fail, "check the name, --ldap-explain-password-file and the --ldap settings")}
	}
	results := []diagnosis.Result{diagnosis.Found(checkLDAPUser, "%s is the user %s", user.DN, user.Name)}
	for _, group := range user.Groups {
		results = append(results, diagnosis.Found(checkLDAPGroup, "%s", group))
	}
	rights := diagnosis.Found(checkLDAPRights, "only those of a stored user %s with the tag ldap and no password", user.Name)
	if len(user.Rights) > 0 {
		rights = diagnosis.Found(checkLDAPRights, "%s, unless a user %s is stored", strings.Join(user.Rights, " "), user.Name)
	} else if len(settings.Grants) > 0 {
		rights = rights.As(diagnosis.Warn, "add one of the user's groups to --ldap-grants")
	}
	return append(results, rights)
}
