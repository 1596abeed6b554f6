package config

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
)

func TestLDAPSettings(t *testing.T) {
	grants := []string{`cn=a\, b\\c,dc=x => tag:management`, "* => read:%2F/{username}.*"}
	want := server.LDAP{Servers: []string{"LDAPS://a", "ldap://b:1/"}, BindDN: "cn=w", BindPassword: "secret ", UserBase: "dc=x",
		NestedGroups: true, Grants: grants, Timeout: 3 * time.Second, CacheTime: time.Minute}
	list := "['" + strings.Join(grants, "', '") + "']"
	for _, source := range []string{"--ldap-grants=" + strings.Join(grants, "; ") + ";\n",
		"--config=" + write(t, "a.toml", "ldap-grants = "+list), "--config=" + write(t, "a.yaml", "ldap-grants: "+list)} {
		s := parse(t, source, "--ldap-servers=LDAPS://a, ldap://b:1/", "--ldap-bind-dn=cn=w", "--ldap-user-base=dc=x\n",
			"--ldap-groups=Nested", "--ldap-bind-password-file", write(t, "password", "\ufeffsecret \r\n"))
		if problems, got := s.Problems(), s.Config(nil, "v").LDAP; len(problems) > 0 || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v with problems %q", source, got, problems)
		}
	}
}

func TestLDAPProblems(t *testing.T) {
	const valid = "--ldap-servers=ldaps://a --ldap-user-base=dc=x --ldap-"
	for args, want := range map[string]string{
		"--ldap-user-base=dc=x":                                "--ldap-servers: is required",
		"--ldap-servers=ldaps://a --ldap-user-dn={username}@x": "--ldap-user-base: is required",
		valid + "servers=ldap://u:secret@a":                    "--ldap-servers: each must be",
		valid + "servers=a:389":                                "--ldap-servers: each must be",
		valid + "bind-dn=cn=w":                                 "--ldap-bind-dn: needs",
		valid + "bind-password=secret":                         "--ldap-bind-dn: is required",
		valid + "bind-password-file=secret":                    "cannot read the file",
		valid + "user-dn=uid=${username},dc=x":                 "${username} is not a variable; write {username}",
		valid + "user-filter=(uid=%s)":                         "must contain {username}",
		valid + "user-filter=uid={username}":                   "is not a filter",
		valid + "group-filter=(member={dn})":                   "needs --ldap-group-base",
		valid + "grants=admins=>tag:management":                "is not a DN",
		valid + "grants=cn=a=tag:management":                   "must be GROUP => RIGHTS",
		valid + "grants=*=>tag:admin":                          "must be one of",
		valid + "grants=*=>read://*":                           "is not a right",
		valid + "grants=*=>read:*/{user}":                      "is not a right",
		valid + "grants=*=>read:*/^a":                          "is not a right",
		valid + "grants=*=>read:*/*,write:*/*":                 "is not a right",
		valid + "grants=dc=y=>read:*/* --ldap-group-base=dc=x": "is not below",
		valid + "domains=A,@a.example":                         "--ldap-domains: each must be",
		valid + "timeout=1m":                                   "above the maximum",
	} {
		got := strings.Join(parse(t, strings.Fields(args)...).Problems(), "\n")
		if !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("%s: got %q, want %q", args, got, want)
		}
	}
}
