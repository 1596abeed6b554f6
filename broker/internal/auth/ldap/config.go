package ldap

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	goldap "github.com/go-ldap/ldap/v3"
)

const (
	userVariable = "{username}"
	dnVariable   = "{dn}"

	defaultTimeout = 3 * time.Second
)

// Config has the fields of server.LDAP, which describes them.
type Config struct {
	Servers                                     []string
	Plaintext                                   bool
	CAFile                                      string
	BindDN, BindPassword                        string
	UserDN, UserBase, UserFilter, NameAttribute string
	Domains                                     []string
	GroupBase, GroupFilter                      string
	NestedGroups                                bool
	Grants                                      []string
	Timeout, CacheTime                          time.Duration
}

var (
	attributeName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9-]*$`)
	nameAssertion = regexp.MustCompile(`([A-Za-z][A-Za-z0-9-]*) *= *\{username\}`)
	anyVariable   = regexp.MustCompile(`\$?\{\w+\}`)
)

// settings is a valid Config with its defaults.
type settings struct {
	Config
	urls      []*url.URL
	groupBase *goldap.DN
	grants    []grant
}

// Problems returns an error for each invalid setting, which begins with its flag.
func (c Config) Problems() []error {
	_, problems := c.parse()
	return problems
}

func (c Config) parse() (s *settings, problems []error) {
	check := func(flag string, err error) {
		if err != nil {
			problems = append(problems, fmt.Errorf("--ldap-%s: %w", flag, err))
		}
	}
	require := func(ok bool, flag, problem string) {
		if !ok {
			check(flag, errors.New(problem))
		}
	}
	s = &settings{Config: c.withDefaults()}
	require(len(c.Servers) > 0, "servers", "is required with the other LDAP settings")
	for _, text := range c.Servers {
		u, err := parseURL(text)
		check("servers", err)
		s.urls = append(s.urls, u)
	}
	require(c.BindDN == "" || c.BindPassword != "", "bind-dn", "needs --ldap-bind-password-file or --ldap-bind-password")
	require(c.BindDN != "" || c.BindPassword == "", "bind-dn", "is required with the service account's password")

	require(c.UserBase != "" || isDN(c.UserDN), "user-base", "is required unless --ldap-user-dn is a DN like uid={username},dc=example,dc=com")
	require(c.UserBase != "" || c.UserFilter == "", "user-filter", "needs --ldap-user-base")
	require(c.UserDN == "" || c.UserBase == "" || c.BindDN == "", "user-dn", "has no effect when a service account searches --ldap-user-base")
	require(attributeName.MatchString(s.NameAttribute), "name-attribute", "must be the name of one attribute, such as uid")
	check("user-dn", checkVariables(c.UserDN, userVariable))
	if isDN(c.UserDN) {
		_, err := parseDN(c.UserDN)
		check("user-dn", err)
	}
	_, err := parseDN(c.UserBase)
	check("user-base", err)
	check("user-filter", checkFilter(c.UserFilter, userVariable))
	for _, domain := range c.Domains {
		require(validName(domain) && !strings.ContainsAny(domain, `\@=*;`), "domains", "each must be a name like EXAMPLE or example.com")
	}

	s.groupBase, err = parseDN(c.GroupBase)
	check("group-base", err)
	check("group-filter", checkFilter(c.GroupFilter, dnVariable, userVariable))
	require(c.GroupFilter == "" || c.GroupBase != "", "group-filter", "needs --ldap-group-base")
	for _, text := range c.Grants {
		g, err := parseGrant(text)
		if g.group != nil && s.groupBase != nil && !s.inGroupBase(g.group) {
			err = fmt.Errorf("the group in %q is not below --ldap-group-base", text)
		}
		check("grants", err)
		s.grants = append(s.grants, g)
	}
	return s, problems
}

func (c Config) withDefaults() Config {
	if m := nameAssertion.FindStringSubmatch(cmp.Or(c.UserFilter, c.UserDN)); m != nil {
		c.NameAttribute = cmp.Or(c.NameAttribute, m[1])
	}
	c.NameAttribute = cmp.Or(c.NameAttribute, "uid")
	c.UserFilter = cmp.Or(c.UserFilter, "("+c.NameAttribute+"="+userVariable+")")
	c.Timeout = cmp.Or(c.Timeout, defaultTimeout)
	return c
}

// parseURL returns a server's URL with its port. The error does not quote text, which may hold a password.
func parseURL(text string) (*url.URL, error) {
	invalid := errors.New("each must be ldaps://HOST[:PORT] or ldap://HOST[:PORT], without a user or a DN")
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.User != nil || len(u.Path) > 1 || u.RawQuery != "" {
		return nil, invalid
	}
	port, known := map[string]string{"ldap": "389", "ldaps": "636"}[u.Scheme]
	port = cmp.Or(u.Port(), port)
	if _, err := strconv.ParseUint(port, 10, 16); err != nil || !known {
		return nil, invalid
	}
	return &url.URL{Scheme: u.Scheme, Host: net.JoinHostPort(u.Hostname(), port)}, nil
}

// isDN tells a DN from Active Directory's other names for a bind, USER@DOMAIN and DOMAIN\USER.
func isDN(pattern string) bool { return strings.Contains(pattern, "=") }

func parseDN(text string) (*goldap.DN, error) {
	dn, err := goldap.ParseDN(text)
	if err != nil {
		return nil, fmt.Errorf("%q is not a DN: %w", text, err)
	}
	return dn, nil
}

// checkVariables returns an error unless pattern is "", or has some of the variables and no others.
func checkVariables(pattern string, variables ...string) error {
	found := anyVariable.FindAllString(pattern, -1)
	for _, v := range found {
		if !slices.Contains(variables, v) {
			return fmt.Errorf("%s is not a variable; write %s", v, strings.Join(variables, " or "))
		}
	}
	if pattern != "" && found == nil {
		return fmt.Errorf("%q must contain %s", pattern, strings.Join(variables, " or "))
	}
	return nil
}

func checkFilter(filter string, variables ...string) error {
	if _, err := goldap.CompileFilter(filter); err != nil && filter != "" {
		return fmt.Errorf("%q is not a filter like (ATTRIBUTE=%s): %w", filter, variables[0], cmp.Or(errors.Unwrap(err), err))
	}
	return checkVariables(filter, variables...)
}
