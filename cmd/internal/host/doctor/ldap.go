package doctor

import (
	"context"
	"regexp"
	"strings"

	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/broker/server"
)

const (
	checkLDAP       = "LDAP"
	checkLDAPDN     = "LDAP DN"
	checkLDAPUser   = "LDAP user"
	checkLDAPGroup  = "LDAP group"
	checkLDAPRights = "LDAP rights"
)

// ldapNames matches the URLs, hosts and DNs in an error.
var ldapNames = regexp.MustCompile(`ldaps?://\S+|: lookup \S+|"\w+=(?:[^"\\]|\\.)*"`)

func withoutNames(err error) string { return ldapNames.ReplaceAllString(err.Error(), "") }

// LDAP checks each server of the directory from this host. It stops at one that refuses the service
// account, because each failed bind counts towards a lockout.
func LDAP(ctx context.Context, settings server.LDAP) (results []diagnosis.Result) {
	if settings.UserDN != "" && !strings.Contains(settings.UserDN, "=") && settings.UserFilter == "" && settings.NameAttribute == "" {
		results = append(results, diagnosis.Found(checkLDAPUser, "users are searched by uid, which Active Directory leaves empty").
			As(diagnosis.Warn, "set --ldap-name-attribute, usually to sAMAccountName"))
	}
	refused := false
	for _, url := range settings.Servers {
		settings.Servers = []string{url}
		if refused {
			results = append(results, diagnosis.Found(checkLDAP, "%s was not checked, to avoid a lockout", url).
				As(diagnosis.Skipped, "correct the service account first"))
		} else if findings, err := settings.Check(ctx); err != nil {
			results, refused = append(results, ldapFailure(checkLDAP, err)...), strings.Contains(withoutNames(err), "refuses the service account")
		} else {
			results = append(results, describeLDAPServer(settings, url, findings)...)
		}
	}
	return results
}

func describeLDAPServer(settings server.LDAP, url string, findings server.LDAPFindings) []diagnosis.Result {
	results := []diagnosis.Result{diagnosis.Found(checkLDAP, "%s is available", url)}
	if settings.Plaintext && strings.HasPrefix(strings.ToLower(url), "ldap:") {
		results[0] = diagnosis.Found(checkLDAP, "%s gets passwords unencrypted", url).As(diagnosis.Warn, "use ldaps://, or unset --ldap-starttls")
	}
	const tryLogin = "test a login with --ldap-explain and --ldap-explain-password-file"
	for _, dn := range findings.Missing {
		results = append(results, diagnosis.Found(checkLDAPDN, "%s lacks %s, or hides it from anonymous clients", url, dn).
			As(diagnosis.Warn, "correct the DN, or "+tryLogin))
	}
	if len(findings.Unchecked) > 0 {
		results = append(results, diagnosis.Found(checkLDAPDN, "cannot check %q on %s without a service account", findings.Unchecked, url).
			As(diagnosis.Skipped, tryLogin))
	}
	return results
}

// ldapRemedies is ordered by priority. A cause is text, because an error combines those of all servers.
var ldapRemedies = []struct{ cause, remedy string }{
	{"needs the user's password", "give it with --ldap-explain-password-file"},
	{"refused by LDAP: bind", "check the name, the password in --ldap-explain-password-file, and any --ldap-user-dn"},
	{"refused by LDAP", "check the name, and --ldap-user-base and --ldap-user-filter or --ldap-user-dn"},
	{"failed to verify certificate", "check --ldap-ca, and that the certificate names the host in --ldap-servers"},
	{"TLS", "check the scheme and port in --ldap-servers, and that the server has TLS"},
	{"the service account", "check --ldap-bind-dn and its password"},
	{"No Such Object", "check the DNs in the --ldap settings, and that the searching account may read them"},
	{"dial tcp", "check the host and port in --ldap-servers, and that the server is running"},
	{"no answer", "check the server, the network and --ldap-timeout"},
}

func ldapFailure(check string, err error) []diagnosis.Result {
	remedy := "check the server and the --ldap settings"
	for _, r := range ldapRemedies {
		if strings.Contains(withoutNames(err), r.cause) {
			remedy = r.remedy
			break
		}
	}
	return []diagnosis.Result{diagnosis.Found(check, "%v", err).As(diagnosis.Fail, remedy)}
}

// LDAPUser reports a user's entry, groups and rights. It checks the password unless that is "".
func LDAPUser(ctx context.Context, settings server.LDAP, defaultUser, name, password string) []diagnosis.Result {
	shadowed := []diagnosis.Result{diagnosis.Found(checkLDAPUser, "%s is the default user, whose logins LDAP does not check", defaultUser).
		As(diagnosis.Warn, "log in with its own password, or choose another --default-user")}
	if strings.EqualFold(name, defaultUser) {
		return shadowed
	}
	user, err := settings.Explain(ctx, name, password)
	if err != nil {
		return ldapFailure(checkLDAPUser, err)
	}
	results := []diagnosis.Result{diagnosis.Found(checkLDAPUser, "%s is the user %s", user.DN, user.Name)}
	if strings.EqualFold(user.Name, defaultUser) {
		return append(results, shadowed...)
	}
	for _, group := range user.Groups {
		results = append(results, diagnosis.Found(checkLDAPGroup, "%s", group))
	}
	remedy := "add one of the user's groups to --ldap-grants"
	if len(user.Groups) == 0 {
		results = append(results, diagnosis.Found(checkLDAPGroup, "none was found"))
		remedy = "add the user to a group, or check --ldap-group-base and --ldap-group-filter"
	}
	rights := diagnosis.Found(checkLDAPRights, "only those of a stored user %s with the tag ldap and no password", user.Name)
	if len(user.Rights) > 0 {
		rights = diagnosis.Found(checkLDAPRights, "%s, unless a user %s is stored", strings.Join(user.Rights, " "), user.Name)
	} else if len(settings.Grants) > 0 {
		rights = rights.As(diagnosis.Warn, remedy)
	}
	return append(results, rights)
}
