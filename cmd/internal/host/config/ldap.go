package config

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/server"
)

const (
	minLDAPTimeout = 100 * time.Millisecond
	maxLDAPTimeout = 7 * time.Second // a whole login has 8 s
)

// LDAP holds the settings for logins against a directory.
type LDAP struct {
	LDAPServers          []string `name:"ldap-servers" env:"WARREN_LDAP_SERVERS" sep:"," placeholder:"URL" group:"LDAP" help:"Check passwords against these comma-separated servers of one directory, each as ldaps://HOST[:PORT] or ldap://HOST[:PORT]."`
	LDAPStartTLS         string   `name:"ldap-starttls" env:"WARREN_LDAP_STARTTLS" values:"require,none" default:"require" group:"LDAP" help:"Whether connections to ldap:// servers use StartTLS: require, or none to send passwords unencrypted."`
	LDAPCA               string   `name:"ldap-ca" env:"WARREN_LDAP_CA" placeholder:"FILE" group:"LDAP" help:"PEM file with the CA certificates that verify the LDAP servers. The default is the system's certificates."`
	LDAPBindDN           string   `name:"ldap-bind-dn" env:"WARREN_LDAP_BIND_DN" placeholder:"DN" group:"LDAP" help:"Service account that searches the directory. Without it, searches run as the user in --ldap-user-dn, or else anonymously."`
	LDAPBindPassword     string   `name:"ldap-bind-password" env:"WARREN_LDAP_BIND_PASSWORD" binary:"" placeholder:"TEXT" group:"LDAP" help:"Password of the LDAP service account. Prefer --ldap-bind-password-file or the environment, since every process on the host can read flags."`
	LDAPBindPasswordFile string   `name:"ldap-bind-password-file" env:"WARREN_LDAP_BIND_PASSWORD_FILE" placeholder:"FILE" group:"LDAP" help:"File that holds the LDAP service account's password. It is read at startup."`
	LDAPUserDN           string   `name:"ldap-user-dn" env:"WARREN_LDAP_USER_DN" placeholder:"PATTERN" group:"LDAP" help:"Name with which a user binds, such as uid={username},ou=people,dc=example,dc=com. One that is not a DN, such as {username}@example.com, needs --ldap-user-base, and in Active Directory also --ldap-name-attribute or --ldap-user-filter."`
	LDAPUserBase         string   `name:"ldap-user-base" env:"WARREN_LDAP_USER_BASE" placeholder:"DN" group:"LDAP" help:"Search for a user's entry below this DN."`
	LDAPUserFilter       string   `name:"ldap-user-filter" env:"WARREN_LDAP_USER_FILTER" placeholder:"FILTER" group:"LDAP" help:"Filter that finds a user's entry, such as (sAMAccountName={username}). The default compares --ldap-name-attribute."`
	LDAPNameAttribute    string   `name:"ldap-name-attribute" env:"WARREN_LDAP_NAME_ATTRIBUTE" placeholder:"NAME" group:"LDAP" help:"Attribute that holds a user's name in Warren. The default is the first one that the user filter or DN compares with {username}, or uid."`
	LDAPDomains          []string `name:"ldap-domains" env:"WARREN_LDAP_DOMAINS" sep:"," placeholder:"NAME" group:"LDAP" help:"Comma-separated names of the directory's domain, such as EXAMPLE,example.com. A user can then also log in as DOMAIN\\NAME or NAME@DOMAIN."`
	LDAPGroupBase        string   `name:"ldap-group-base" env:"WARREN_LDAP_GROUP_BASE" placeholder:"DN" group:"LDAP" help:"DN below which a user's LDAP groups must be. Other groups are ignored."`
	LDAPGroupFilter      string   `name:"ldap-group-filter" env:"WARREN_LDAP_GROUP_FILTER" placeholder:"FILTER" group:"LDAP" help:"Find a user's groups by searching --ldap-group-base with this filter, such as (member={dn}) or (memberUid={username}). By default, memberOf is read."`
	LDAPGroups           string   `name:"ldap-groups" env:"WARREN_LDAP_GROUPS" values:"direct,nested" default:"direct" group:"LDAP" help:"Which LDAP groups of a user are matched against --ldap-grants: direct, or nested to include the groups that those belong to."`
	LDAPGrants           []string `name:"ldap-grants" env:"WARREN_LDAP_GRANTS" sep:";" commas:"" placeholder:"GRANT" group:"LDAP" help:"Tags and permissions for the members of LDAP groups, as semicolon-separated entries of the form GROUP => RIGHTS. GROUP is a DN, or * for every user. RIGHTS are space-separated, such as tag:management read:VHOST/NAME. Without grants, LDAP admits only Warren users with the tag ldap."`
	LDAPTimeout          Duration `name:"ldap-timeout" env:"WARREN_LDAP_TIMEOUT" default:"3s" placeholder:"DURATION" group:"LDAP" help:"Time that one LDAP server gets for one login before the next is tried; at most 7s."`
	LDAPCacheTime        Duration `name:"ldap-cache-time" env:"WARREN_LDAP_CACHE_TIME" default:"1m" placeholder:"DURATION" group:"LDAP" help:"How long a node remembers a successful LDAP login and its rights; 0 disables the cache."`

	ldapFilePassword string // the content of LDAPBindPasswordFile, once checked
}

// ldapSettings returns the settings without surrounding white space and empty items.
func (l *LDAP) ldapSettings() server.LDAP {
	trim := strings.TrimSpace
	items := func(list []string) []string {
		return slices.DeleteFunc(trimEach(list), func(item string) bool { return item == "" })
	}
	settings := server.LDAP{
		Servers: items(l.LDAPServers), Plaintext: l.LDAPStartTLS == "none", CAFile: l.LDAPCA,
		BindDN: trim(l.LDAPBindDN), BindPassword: cmp.Or(l.ldapFilePassword, l.LDAPBindPassword),
		UserDN: trim(l.LDAPUserDN), UserBase: trim(l.LDAPUserBase), UserFilter: trim(l.LDAPUserFilter),
		NameAttribute: trim(l.LDAPNameAttribute), GroupBase: trim(l.LDAPGroupBase), GroupFilter: trim(l.LDAPGroupFilter),
		NestedGroups: l.LDAPGroups == "nested", Grants: items(l.LDAPGrants), Domains: items(l.LDAPDomains),
	}
	if settings.Enabled() {
		settings.Timeout, settings.CacheTime = l.LDAPTimeout.Duration, l.LDAPCacheTime.Duration
	}
	return settings
}

func (l *LDAP) checkLDAP(c *check) {
	c.oneOf("ldap-starttls", l.LDAPStartTLS, "require", "none")
	c.oneOf("ldap-groups", l.LDAPGroups, "direct", "nested")
	c.duration("ldap-cache-time", l.LDAPCacheTime, 0)
	c.duration("ldap-timeout", l.LDAPTimeout, minLDAPTimeout)
	if l.LDAPTimeout.Duration > maxLDAPTimeout {
		c.add("ldap-timeout", "%v is above the maximum of %v", l.LDAPTimeout.Duration, maxLDAPTimeout)
	}
	if isFileContents(l.LDAPCA) {
		c.add("ldap-ca", "give the name of a file, not its contents")
	}
	switch {
	case l.LDAPBindPasswordFile == "" || l.ldapFilePassword != "": // a pipe can be read only once
	case l.LDAPBindPassword != "":
		c.add("ldap-bind-password-file", "cannot be combined with --ldap-bind-password; remove one of them")
	default:
		l.ldapFilePassword = c.passwordFile("ldap-bind-password-file", l.LDAPBindPasswordFile)
	}
	if settings := l.ldapSettings(); !reflect.ValueOf(settings).IsZero() && !c.has("ldap-bind-password-file") {
		for _, err := range settings.Problems() {
			c.problems = append(c.problems, err.Error())
		}
	}
}
