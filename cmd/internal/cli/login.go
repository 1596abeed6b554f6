package cli

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/warrenmq/warren/client"
)

// credentials are the login and TLS settings of a command, with their files read.
type credentials struct {
	tls       *tls.Config // nil for plain text
	user      string
	password  string
	token     string
	tokenFile string // set if the token comes from a file that can be read again
}

// Precedence of a setting's source: a flag overrides an environment variable.
const (
	notGiven = iota
	fromVariable
	fromFlag
)

// origin returns the source of the value of a setting that can also come from the given variable.
func origin(value, variable string) int {
	switch value {
	case "":
		return notGiven
	case os.Getenv(variable):
		return fromVariable
	}
	return fromFlag
}

// credentials reads the files that the flags name. It reads them only once, since they may be
// pipes, and is safe for concurrent use.
func (t *target) credentials() (*credentials, error) {
	t.read.Do(func() {
		if t.login.tls, t.readErr = t.tlsConfig(); t.readErr == nil {
			t.readErr = t.readLogin()
		}
	})
	return &t.login, t.readErr
}

func (t *target) readLogin() (err error) {
	user := origin(t.User, "WARREN_USER")
	password, passwordFile := origin(t.Password, "WARREN_PASSWORD"), origin(t.PasswordFile, "WARREN_PASSWORD_FILE")
	token, tokenFile := origin(t.Token, "WARREN_TOKEN"), origin(t.TokenFile, "WARREN_TOKEN_FILE")
	anyToken := max(token, tokenFile)
	switch c := &t.login; {
	case anyToken != notGiven && anyToken == user:
		return usageErrorf("both a user and a token are given: a token names its user, so omit --user or unset WARREN_USER")
	case anyToken > user && token == tokenFile:
		return usageErrorf("both a token and a token file are given: use only one of %s", bothNames(token, "token"))
	case anyToken > user && token > tokenFile:
		c.token = strings.TrimSpace(t.Token)
	case anyToken > user:
		if c.token, err = readSecretFile("--token-file", t.TokenFile); err != nil {
			return err
		}
		c.token = strings.TrimSpace(c.token)
		if info, err := os.Stat(t.TokenFile); err == nil && info.Mode().IsRegular() {
			c.tokenFile = t.TokenFile
		}
	case user == notGiven && passwordFile == fromFlag:
		return usageErrorf("--password-file requires --user")
	case user == notGiven && password == fromFlag:
		return usageErrorf("--password requires --user")
	case user == notGiven:
	case passwordFile != notGiven && password == passwordFile:
		return usageErrorf("both a password and a password file are given: use only one of %s", bothNames(password, "password"))
	case passwordFile > password:
		c.user = t.User
		c.password, err = readSecretFile("--password-file", t.PasswordFile)
	default:
		c.user, c.password = t.User, t.Password
	}
	if anyToken > user && t.login.token == "" {
		return usageErrorf("the token is blank")
	}
	return err
}

// bothNames names a setting and its variant for a file, as they were given.
func bothNames(source int, setting string) string {
	if source == fromVariable {
		return fmt.Sprintf("the variables WARREN_%s and WARREN_%[1]s_FILE", strings.ToUpper(setting))
	}
	return fmt.Sprintf("--%s and --%[1]s-file", setting)
}

// external reports whether the client certificate is the login.
func (c *credentials) external() bool {
	return c.user == "" && c.token == "" && c.tls != nil && c.tls.GetClientCertificate != nil
}

func (c *credentials) anonymous() bool { return c.user == "" && c.token == "" && !c.external() }

// currentToken reads the token's file again, so that a long-running command can reconnect after
// another program has renewed the token.
func (c *credentials) currentToken(context.Context) (string, error) {
	if c.tokenFile == "" {
		return c.token, nil
	}
	token, err := readSecretFile("--token-file", c.tokenFile)
	return strings.TrimSpace(token), err
}

func (c *credentials) options() (all []client.Option) {
	if c.tls != nil {
		all = append(all, client.WithTLS(c.tls))
	}
	switch {
	case c.token != "":
		all = append(all, client.WithToken(c.currentToken))
	case c.user != "":
		all = append(all, client.WithCredentials(c.user, c.password))
	case c.external():
		all = append(all, client.WithExternalAuth())
	}
	return all
}

// authorize adds the login to an HTTP request.
func (c *credentials) authorize(r *http.Request) {
	switch {
	case c.token != "":
		r.Header.Set("Authorization", "Bearer "+c.token)
	case c.user != "":
		r.SetBasicAuth(c.user, c.password)
	}
}
