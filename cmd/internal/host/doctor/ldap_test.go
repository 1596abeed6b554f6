package doctor

import (
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/broker/server"
)

func TestWrongServicePasswordIsSentToOneServer(t *testing.T) {
	const invalidCredentials = "\x30\x0c\x02\x01\x01\x61\x07\x0a\x01\x31\x04\x00\x04\x00"
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var binds int
	var serving sync.WaitGroup
	serving.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			t.Cleanup(func() { _ = conn.Close() })
			_, _ = conn.Read(make([]byte, 1024))
			_, _ = conn.Write([]byte(invalidCredentials))
			binds++
		}
	})
	results := LDAP(t.Context(), server.LDAP{Servers: slices.Repeat([]string{"ldap://" + listener.Addr().String()}, 3),
		Plaintext: true, BindDN: "cn=warren", BindPassword: "wrong", UserBase: "o=x", Timeout: time.Minute})
	_ = listener.Close()
	serving.Wait()
	if binds != 1 || len(results) != 3 || results[0].Status != diagnosis.Fail || results[2].Status != diagnosis.Skipped {
		t.Errorf("got %d binds and %v", binds, results)
	}
}

func TestBindNameWithoutAnAttributeIsAWarning(t *testing.T) {
	for i, settings := range []server.LDAP{{UserDN: "{username}@x"}, {}, {UserDN: "cn={username}"},
		{UserDN: "{username}@x", NameAttribute: "uid"}, {UserDN: "{username}@x", UserFilter: "(cn={username})"}} {
		if results := LDAP(t.Context(), settings); (len(results) == 1) != (i == 0) {
			t.Errorf("%+v: got %v", settings, results)
		}
	}
}

func TestLDAPRemedyDoesNotDependOnNames(t *testing.T) {
	const missing = `LDAP Result Code 32 "No Such Object"`
	for failure, want := range map[string]string{
		`ldaps://a:636: read "ou=TLS,o=x": ` + missing:                               "check the DNs",
		`ldaps://a:636: read the groups of "cn=\"the service account\"": ` + missing: "check the DNs",
		`ldaps://TLS:636: dial tcp: lookup TLS: no such host`:                        "check the host",
		`ldaps://a:636: TLS handshake: EOF`:                                          "that the server has TLS",
		`without a service account, the lookup needs the user's password`:            "give it with",
	} {
		if got := ldapFailure(checkLDAP, errors.New(failure))[0].Remedy; !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", failure, got, want)
		}
	}
}
