//go:build browser

package console

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

const glewlwydSettings = `bind_address = "%s"
port = %s
external_url = "http://%[1]s:%[2]s"
login_url = "login.html"
api_prefix = "api"
log_mode = "console"
log_level = "INFO"
cookie_secure = 0
admin_scope = "g_admin"
profile_scope = "g_profile"
hash_algorithm = "SHA512"
database = {type = "sqlite3"; path = "database"}
user_module_path = "%[3]s/usr/lib/glewlwyd/user"
client_module_path = "%[3]s/usr/lib/glewlwyd/client"
user_auth_scheme_module_path = "%[3]s/usr/lib/glewlwyd/scheme"
plugin_module_path = "%[3]s/usr/lib/glewlwyd/plugin"
static_files_path = "%[4]s/"
static_files_mime_types = ({extension = ".html"; mime_type = "text/html"}, {extension = ".css"; mime_type = "text/css"},
  {extension = ".js"; mime_type = "application/javascript"}, {extension = ".json"; mime_type = "application/json"})
`

// glewlwydPlugin relaxes none of the provider's checks. Access tokens last 6 s, and refresh tokens rotate.
const glewlwydPlugin = `{"module":"oidc","name":"oidc","display_name":"OIDC","parameters":{
	"iss":%q, "jwt-type":"rsa", "jwt-key-size":"256", "key":%q, "cert":%q, "jwks-show":true,
	"access-token-duration":6, "refresh-token-duration":3600, "code-duration":600, "refresh-token-one-use":"always",
	"auth-type-code-enabled":true, "auth-type-refresh-enabled":true, "pkce-allowed":true,
	"allowed-scope":["openid"], "additional-parameters":[{"user-parameter":"username","token-parameter":"username"}]}}`

// glewlwyd is Debian's OpenID provider of that name, with the user alice.
type glewlwyd struct {
	t       *testing.T
	url     string
	process *localcluster.Process
	admin   *http.Client
}

func startGlewlwyd(t *testing.T) *glewlwyd {
	addresses, err := loopback.Addresses(1)
	must(t, err)
	host, port, _ := net.SplitHostPort(addresses[0])
	root, dir := proctest.Env(t, "GLEWLWYD"), t.TempDir()
	settings := fmt.Sprintf(glewlwydSettings, host, port, root, proctest.Env(t, "GLEWLWYD_PAGES"))
	must(t, os.WriteFile(dir+"/glewlwyd.conf", []byte(settings), 0o600))
	must(t, exec.Command("sqlite3", dir+"/database", ".read "+root+"/usr/share/dbconfig-common/data/glewlwyd/install/sqlite3").Run())
	jar, err := cookiejar.New(nil)
	must(t, err)
	g := &glewlwyd{t: t, url: "http://" + addresses[0], admin: &http.Client{Jar: jar}, process: &localcluster.Process{
		Name: "glewlwyd", Path: root + "/usr/bin/glewlwyd", Args: []string{"--config-file=glewlwyd.conf"}, Dir: dir}}
	must(t, g.process.Start())
	t.Cleanup(func() {
		_ = g.process.Kill()
		if t.Failed() {
			proctest.PrintLog(t, g.process)
		}
	})
	await(t, "Glewlwyd to start", func() bool {
		status, _, _ := proctest.Request(g.admin, "GET", g.url+"/config", "")
		return status == http.StatusOK
	})

	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	must(t, err)
	g.post("auth/", `{"username":"admin","password":"password"}`)
	g.post("mod/plugin/", fmt.Sprintf(glewlwydPlugin, g.issuer(),
		pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}),
		pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public})))
	g.post("scope/", `{"name":"warren.tag:administrator","display_name":"Administer Warren","password_required":true}`)
	g.post("user/", `{"username":"alice","password":"wonderland","scope":["openid","warren.tag:administrator"]}`)
	return g
}

func (g *glewlwyd) issuer() string { return g.url + "/api/oidc" }

func (g *glewlwyd) post(path, body string) {
	g.t.Helper()
	response, err := g.admin.Post(g.url+"/api/"+path, "application/json", strings.NewReader(body))
	must(g.t, err)
	must(g.t, response.Body.Close())
	if response.StatusCode != http.StatusOK {
		g.t.Fatalf("POST %s: status %d", path, response.StatusCode)
	}
}

func TestGlewlwydLogsInAndRenews(t *testing.T) {
	const secret = "client-secret"
	g, front := startGlewlwyd(t), startBalancer(t, httptest.NewServer)
	base := front.URL + "/mq/"
	g.post("client/", fmt.Sprintf(`{"client_id":"console","name":"Console","confidential":true,"password":%q,
		"token_endpoint_auth_method":["client_secret_basic"],"authorization_type":["code","refresh_token"],
		"redirect_uri":[%q]}`, secret, base+"js/oidc-oauth/login-callback.html"))
	c := startCluster(t, 1, "--oauth-issuer", g.issuer(), "--oauth-audience-claim", "client_id", "--oauth-audience", "console",
		"--oauth-scope-prefix", "warren.", "--oauth-user-claims", "username", "--oauth-client-id", "console",
		"--oauth-client-secret", secret, "--oauth-client-scopes", "openid,warren.tag:administrator")
	c.api("PUT", "queues/%2F/orders", `{"durable":true}`)
	front.nodes.Store(new(c.HTTP()))

	b := newTab(t, base)
	b.expectStatus(401)                   // a busy machine may renew too late
	b.expectError("(Not Found) " + g.url) // its page asks for an icon and a translation that are missing
	must(t, b.page.Navigate(base+"#/queues"))
	b.click(providerButton)
	b.arrive("Password")
	b.fill("Login", "alice")
	b.fill("Password", "wonderland")
	b.click("OK")
	b.arrive("Administer Warren")
	b.eval(`() => document.querySelectorAll('input[type=checkbox]:not(:checked)').forEach((scope) => scope.click())`)
	b.click("Grant access")
	b.click("Continue")
	b.arrive("Log out")
	b.see("alice", "orders")

	const token = `() => localStorage.getItem(Object.keys(localStorage).find((key) => key.startsWith('warren.session')))`
	for range 3 { // the first two access tokens expire meanwhile
		before := b.eval(token)
		await(t, "a renewal", func() bool { return b.eval(token) != before })
	}
	b.visit("#/queues/%2F/orders")
	b.see("alice", "orders", "Bindings")
}
