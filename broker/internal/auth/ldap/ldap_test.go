package ldap

import (
	"fmt"
	"strings"
	"testing"
	"time"

	goldap "github.com/go-ldap/ldap/v3"
)

func TestCacheIsBoundedAndHoldsNoPassword(t *testing.T) {
	c := newCache(time.Hour)
	for i := range maxCached + 10 {
		c.put(fmt.Sprint(i), "secret", new(User), 0)
	}
	if len(c.logins) != maxCached || strings.Contains(string(c.logins[fmt.Sprint(maxCached+9)].digest), "secret") {
		t.Errorf("%d logins are cached, or a password", len(c.logins))
	}
}

func TestGroupsAreComparedAsDNs(t *testing.T) {
	s, _ := Config{Grants: []string{`CN=Ä\, b+OU=c , DC=x => Tag:Management`}}.parse()
	for text, want := range map[string]int{`ou=c+cn=\C3\A4\2C B,dc=x`: 1, `cn=Ä\, b,ou=c,dc=x`: 0,
		`cn=Ä\, b+ou=c\,dc=x`: 0, `cn=y,cn=Ä\, b+ou=c,dc=x`: 0, ``: 0} {
		if dn, err := parseDN(text); err != nil || len(s.scopesOf([]*goldap.DN{dn})) != want {
			t.Errorf("%s should have %d rights: %v", text, want, err)
		}
	}
}

func TestMistakenRightsAreRefused(t *testing.T) {
	for right, valid := range map[string]bool{"read:v/a.*": true, "read:v/$a%7Cb": true, "write:v/x/key": true,
		"read:v/.*": false, "read:v/^a": false, `read:v/a\..*`: false, "read:v/(a|b)": false, "read:v/a$": false,
		"read:v/${username}": false, "configure:v/x/key": false} {
		if _, err := parseRight(right); (err == nil) != valid {
			t.Errorf("%s: got %v", right, err)
		}
	}
}

func FuzzNamesStayValues(f *testing.F) {
	for _, name := range []string{`*`, `a)(uid=*`, `a,ou=x+cn=y`, `a\`, `#00`, ` é `, `{dn}`, `a\ `} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		if !validName(name) {
			return
		}
		dn, err := parseDN(fillDN("uid={username},dc=x", name))
		if err != nil || len(dn.RDNs) != 2 || dn.RDNs[0].Attributes[0].Value != name {
			t.Errorf("the DN is %v: %v", dn, err)
		}
		filter, err := goldap.CompileFilter(fillFilter("(uid={username})", name, "dc=x"))
		if err != nil || filter.Tag != goldap.FilterEqualityMatch || filter.Children[1].Data.String() != name {
			t.Errorf("the filter is %v: %v", filter, err)
		}
	})
}

func FuzzSettings(f *testing.F) {
	for _, text := range []string{"cn=a,dc=x => read:%2F/{username}.* tag:management", "ldaps://[::1]", "(uid={username})", " "} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		Config{Servers: []string{text}, UserDN: text, UserFilter: text, GroupBase: text, Grants: []string{text}}.Problems()
		if g, err := parseGrant(text); err == nil && g.group == nil && !strings.HasPrefix(strings.TrimSpace(text), "*") {
			t.Error("the grant applies to every user")
		}
	})
}

func TestGrantsOnSeveralLinesNeedASemicolon(t *testing.T) {
	if _, err := parseGrant("* => tag:management\ncn=a => read:*/*"); !strings.Contains(fmt.Sprint(err), "semicolon") {
		t.Errorf("got %v", err)
	}
}
