//go:build deploy && linux

package deploy

import (
	"encoding/base64"
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// rendered returns the chart's output on one line.
func rendered(t *testing.T, values string) string {
	out, err := template(append(valuesFile(t, values), quick...)...)
	check(t, err)
	return strings.ReplaceAll(strings.Join(strings.Fields(out), " "), `\u003e`, ">")
}

func TestListSettingsKeepTheirItems(t *testing.T) {
	for setting, want := range map[string]string{
		`loopback-users: [A, "b,c"]`:                                 "A,b,c",
		`LDAP_GRANTS: ["cn=a,o=x => tag:a", "", "* => tag:b"]`:       "cn=a,o=x => tag:a;* => tag:b",
		`ldap-grants: ["o=x => tag:a; * => tag:b"]`:                  "o=x => tag:a; * => tag:b",
		`ldap-grants: [cn=a,o=x => tag:a]`:                           "cn=a,o=x => tag:a",
		`oauth-scope-aliases: ["cn=a,o=x=tag:a", 'cn=b\,o=x=tag:b']`: `cn=a\,o=x=tag:a,cn=b\,o=x=tag:b`,
		`oauth-scope-aliases: ["a=tag:a,b=tag:b"]`:                   "a=tag:a,b=tag:b",
	} {
		if !strings.Contains(rendered(t, "settings: {"+setting+"}"), fmt.Sprintf("value: %q", want)) {
			t.Errorf("%s is not passed as %s", setting, want)
		}
	}
}

func TestSecretSettingsAreNotInThePod(t *testing.T) {
	checksums := map[string]bool{}
	for _, setting := range []string{"ldap-bind-password: $(hidden)", "LDAP_Bind_Password: hidden", "password: hidden",
		"token: hidden", "from-password: hidden", "from: a:hidden@b", "oauth-jwks-url: https://a:hidden@b",
		"otlp-endpoint: https://b?key=hidden", "auth-http-user-url: https://b/hidden"} {
		_, value, _ := strings.Cut(setting, " ")
		out := rendered(t, "settings:\n  "+setting)
		if strings.Contains(out, "hidden") || !strings.Contains(out, "secretKeyRef") || !strings.Contains(out, base64.StdEncoding.EncodeToString([]byte(value))) {
			t.Errorf("%s does not come from a Secret", setting)
		}
		checksum := regexp.MustCompile(`checksum/secrets: \S+`).FindString(out)
		if checksums[checksum] {
			t.Errorf("%s does not restart the pods", setting)
		}
		checksums[checksum] = true
	}
	out := rendered(t, "ldap: {existingSecret: directory, existingSecretKey: key}")
	for _, want := range []string{`WARREN_LDAP_BIND_PASSWORD_FILE value: "/etc/warren/ldap-bind/password"`,
		"mountPath: /etc/warren/ldap-bind,", `secretName: "directory"`, `{key: "key", path: password}`} {
		if !strings.Contains(out, want) {
			t.Errorf("with ldap.existingSecret, the output lacks %s", want)
		}
	}
}
