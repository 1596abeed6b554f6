package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

func TestLoginPrecedence(t *testing.T) {
	file := secretFile(t, "filed\n")
	for name, c := range map[string]struct {
		env   map[string]string
		flags *target
		want  string // user, password and token, or part of the error
	}{
		"password file over variable": {map[string]string{"WARREN_PASSWORD": "p"}, &target{User: "u", Password: "p", PasswordFile: file}, "u/filed/"},
		"password over file variable": {map[string]string{"WARREN_PASSWORD_FILE": file}, &target{User: "u", Password: "p", PasswordFile: file}, "u/p/"},
		"user over token variable":    {map[string]string{"WARREN_TOKEN": "t"}, &target{User: "u", Token: "t"}, "u//"},
		"token over user variable":    {map[string]string{"WARREN_USER": "u"}, &target{User: "u", TokenFile: file}, "//filed"},
		"token with line ending":      {nil, &target{Token: "t\r\n"}, "//t"},
		"two passwords":               {nil, &target{User: "u", Password: "p", PasswordFile: file}, "only one of --password"},
		"two tokens":                  {nil, &target{Token: "t", TokenFile: file}, "only one of --token"},
		"user and token":              {nil, &target{User: "u", Token: "t"}, "a token names its user"},
		"password file without user":  {nil, &target{PasswordFile: file}, "requires --user"},
		"blank token":                 {nil, &target{Token: " "}, "blank"},
		"missing file":                {nil, &target{TokenFile: file + "x"}, "--token-file: open "},
	} {
		t.Run(name, func(t *testing.T) {
			for variable, value := range c.env {
				t.Setenv(variable, value)
			}
			login, err := c.flags.credentials()
			if got := login.user + "/" + login.password + "/" + login.token; err == nil && got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			} else if err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %s", err, c.want)
			}
		})
	}
}

func TestTokenFileIsReadAgain(t *testing.T) {
	flags := &target{TokenFile: secretFile(t, "old\n")}
	login, err := flags.credentials()
	must(t, err)
	must(t, os.WriteFile(flags.TokenFile, []byte("new\n"), 0o600))
	if token, err := login.currentToken(t.Context()); token != "new" {
		t.Errorf("got %q, %v", token, err)
	}
}

func TestBadCertificateFiles(t *testing.T) {
	file, foreign := newAuthority(t), newAuthority(t)
	cert, key := file("clients/device/cert.pem"), file("clients/device/key.pem")
	encrypted := secretFile(t, "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n")
	for want, flags := range map[string][]string{
		"--tls-ca: open ":            {"--tls-ca", file("none")},
		"such as ca.pem":             {"--tls-ca", key},
		"not its contents":           {"--tls-ca", "-----BEGIN CERTIFICATE-----"},
		"exceeds the limit":          {"--tls-ca", secretFile(t, strings.Repeat("x", maxPEMBytes+1))},
		"requires --tls-client-cert": {"--tls-client-key", key},
		"no PEM private key":         {"--tls-client-cert", cert},
		"no PEM certificate":         {"--tls-client-cert", key, "--tls-client-key", cert},
		"does not match":             {"--tls-client-cert", cert, "--tls-client-key", foreign("clients/device/key.pem")},
		"is encrypted":               {"--tls-client-cert", cert, "--tls-client-key", encrypted},
	} {
		failsWith(t, want, append([]string{"list", "queues", "--servers", "127.0.0.1:1"}, flags...)...)
	}
}

func TestEncryptedClientKey(t *testing.T) {
	const dir = "../../../cluster/pemfile/testdata/"
	flags := connectTLS{TLSClientCert: dir + "certificate.pem", TLSClientKey: dir + "aes256.pem"}
	for file, want := range map[string]string{secretFile(t, "secret\r\n"): "<nil>", secretFile(t, "wrong"): "check the passphrase",
		"hunter2": "--tls-client-key-password-file: "} {
		flags.TLSClientKeyPasswordFile = file
		_, err := flags.tlsConfig()
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestCertificateAndKeyInOneWindowsFile(t *testing.T) {
	file := newAuthority(t)
	both := ""
	for _, name := range []string{"key.pem", "cert.pem"} {
		text, err := os.ReadFile(file("clients/device/" + name))
		must(t, err)
		both += "\ufeff" + strings.ReplaceAll(string(text), "\n", "\r\n")
	}
	flags := &target{connectTLS: connectTLS{TLSClientCert: secretFile(t, both)}}
	if login, err := flags.credentials(); err != nil || !login.external() {
		t.Errorf("got %+v, %v", login, err)
	}
}

func TestNodeWithoutClientTLSIsReachedInPlainText(t *testing.T) {
	t.Setenv("WARREN_TLS_DIR", t.TempDir())
	t.Setenv("WARREN_CLIENT_TLS", "off")
	if config, err := new(connectTLS).tlsConfig(); config != nil || err != nil {
		t.Errorf("got %v, %v", config, err)
	}
}

func TestPasswordPrompt(t *testing.T) {
	for keys, want := range map[string]string{
		"sécret\rsécret\r": "sécret<nil>",
		"sécret\rother\r":  "the passwords differ",
		"sécret\x03":       "interrupted",
		"\r":               "the password is empty",
	} {
		var screen strings.Builder
		password, err := askTwice(strings.NewReader(keys), &screen, "ada")
		if got := fmt.Sprint(password, err); !strings.HasPrefix(got, want) || strings.Contains(screen.String(), "cret") {
			t.Errorf("%q: got %q, and the screen shows %q", keys, got, screen.String())
		}
	}
}

func TestRemoveSendsLoginAndForce(t *testing.T) {
	leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusUnauthorized)
		_, _ = io.WriteString(w, `{"message": "`+r.URL.RequestURI()+" "+r.Header.Get("Authorization")+`"}`)
	}))
	defer leader.Close()
	for want, command := range map[string]*clusterRemove{
		"/v1/cluster/members/n?force=true Bearer t":                                 {target: target{Token: "t"}, Node: "n", Force: true},
		"/v1/cluster/members/n Basic dTpw":                                          {target: target{User: "u", Password: "p"}, Node: "n"},
		"/v1/cluster/members/n : log in as an administrator with --user or a token": {Node: "n"},
	} {
		if err := command.remove(t.Context(), leader.Listener.Addr().String()); err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestStatusShowsWarnings(t *testing.T) {
	var out strings.Builder
	err := printStatus(&out, native.ClusterStatus{Leader: "n1", Members: []native.MemberStatus{
		{ID: "n1", State: native.StateLeader, Warning: "a port is open"}}})
	if err != nil || !strings.HasSuffix(out.String(), "\nwarning: n1: a port is open\n") {
		t.Errorf("got %q, %v", out.String(), err)
	}
}

func TestAdviceAfterATimeoutDoesNotDependOnNames(t *testing.T) {
	for last, want := range map[string]string{
		"NO_LEADER - the LDAP directory is unavailable; try again later":         "could not log in",
		"NO_LEADER - the authentication service is unavailable; try again later": "could not log in",
		"the leader is a:1, which cannot be reached from here: no such host":     "such as a port forward",
		`OVERLOADED - vhost "LDAP directory is unavailable" has its share`:       "no leader was found",
		`OVERLOADED - vhost "cannot be reached from here" has its share`:         "no leader was found",
	} {
		err := fmt.Errorf("%w: %w (last error: %w)", client.ErrNoLeader, context.DeadlineExceeded, errors.New(last))
		got := new(target).explain(err).Error()
		if !strings.Contains(got, want) || want == "no leader was found" && !strings.HasSuffix(got, last) {
			t.Errorf("%s: got %q, want %q", last, got, want)
		}
	}
}

func TestRefusedUserIsNotTakenForAMissingVhost(t *testing.T) {
	refusal := &client.Error{Code: native.NotAllowed, Message: "NOT_ALLOWED - access to vhost '/' refused for user 'vhost / not found'"}
	if got := (&target{Vhost: "/"}).explain(refusal); got != refusal {
		t.Errorf("got %q, want the refusal without advice", got)
	}
}
