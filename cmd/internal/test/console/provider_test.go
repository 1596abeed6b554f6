//go:build browser

package console

import (
	"bufio"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-rod/rod/lib/proto"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

const providerButton = "Log in with single sign-on"

// provider is npm's oidc-provider. Its refresh tokens rotate. Its access tokens last 6 s, or an hour for
// the account patient.
type provider struct {
	t     *testing.T
	mu    sync.Mutex
	lines []string
}

func startProvider(t *testing.T, console, secret string) *provider {
	p := &provider{t: t}
	command := exec.Command("node", proctest.Env(t, "OIDC_PROVIDER"), console+"js/oidc-oauth/login-callback.html", secret)
	command.Stderr = os.Stderr
	stdin, err := command.StdinPipe()
	must(t, err)
	stdout, err := command.StdoutPipe()
	must(t, err)
	must(t, command.Start())
	var reading sync.WaitGroup
	reading.Go(func() {
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			p.mu.Lock()
			p.lines = append(p.lines, lines.Text())
			p.mu.Unlock()
		}
	})
	t.Cleanup(func() {
		must(t, stdin.Close())
		reading.Wait()
		must(t, command.Wait())
	})
	await(t, "the provider to start", func() bool { return p.printed("issuer ") != nil })
	return p
}

// printed returns the rest of the provider's lines that have a prefix.
func (p *provider) printed(prefix string) (rests []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, line := range p.lines {
		if rest, ok := strings.CutPrefix(line, prefix); ok {
			rests = append(rests, rest)
		}
	}
	return rests
}

func (p *provider) flags() []string {
	return []string{"--oauth-issuer", p.printed("issuer ")[0], "--oauth-audience", "warren", "--oauth-client-id", "console",
		"--oauth-client-scopes", "openid,warren.tag:administrator,warren.read:*/*", "--loopback-users", "none"}
}

func (p *provider) setMode(mode string) {
	_, _, err := proctest.Request(http.DefaultClient, "POST", p.printed("issuer ")[0]+"/mode/"+mode, "")
	must(p.t, err)
}

// awaitRenewals waits for further renewals. After two, the present access token has expired.
func (p *provider) awaitRenewals(n int) {
	p.t.Helper()
	n += len(p.printed("event refresh_token"))
	await(p.t, "renewals", func() bool { return len(p.printed("event refresh_token")) >= n })
}

// balancer serves the console below /mq/, and sends each request to the next of its nodes.
type balancer struct {
	*httptest.Server
	nodes atomic.Pointer[[]string]
}

func startBalancer(t *testing.T, start func(http.Handler) *httptest.Server) *balancer {
	b := new(balancer)
	var turn atomic.Int64
	b.Server = start(http.StripPrefix("/mq", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		nodes := *b.nodes.Load()
		r.SetURL(&url.URL{Scheme: "http", Host: nodes[int(turn.Add(1))%len(nodes)]})
		r.SetXForwarded()
		r.Out.Host = r.In.Host
	}}))
	t.Cleanup(b.Close)
	return b
}

// logInAs fills in the provider's form, and waits until the browser is back at the console.
func (b *tab) logInAs(account string) {
	b.t.Helper()
	b.click(providerButton)
	b.arrive("Account")
	b.fill("Account", account)
	b.click("Continue")
	b.arrive("Warren")
}

// arrive waits until some page shows a text. A script may get no answer while the page is replaced.
func (b *tab) arrive(text string) {
	b.t.Helper()
	await(b.t, "a page with "+text, func() bool {
		shown, err := b.page.Timeout(2*time.Second).Eval(`(text) => document.body.innerText.includes(text)`, text)
		return err == nil && shown.Value.Bool()
	})
}

func TestProviderLoginSurvivesALeaderKill(t *testing.T) {
	const secret = "s3cret/of+the=client"
	front := startBalancer(t, httptest.NewTLSServer)
	base := front.URL + "/mq/"
	p := startProvider(t, base, secret)
	c := startCluster(t, 3, append(p.flags(), "--oauth-client-secret", secret)...)
	c.api("PUT", "queues/%2F/orders", `{"durable":true}`)
	leader, err := c.Leader()
	must(t, err)
	front.nodes.Store(new(slices.Delete(slices.Clone(c.HTTP()), leader, leader+1)))

	b := newTab(t, base)
	must(t, proto.SecuritySetIgnoreCertificateErrors{Ignore: true}.Call(b.page))
	b.expectStatus(401, 503) // a busy machine may renew too late
	must(t, b.page.Navigate(base+"#/queues"))
	b.logInAs("alice")
	b.see("alice", "orders")
	if got := b.eval(`() => location.href`); got != base+"#/queues" {
		t.Errorf("the login returned to %s", got)
	}
	var others []*tab
	for range 2 {
		page, err := b.page.Browser().Page(proto.TargetCreateTarget{})
		must(t, err)
		must(t, proto.SecuritySetIgnoreCertificateErrors{Ignore: true}.Call(page))
		must(t, page.Navigate(base))
		other := &tab{t: t, page: page, base: base}
		other.resize(1280, 900)
		other.arrive("Log out")
		others = append(others, other)
	}
	p.awaitRenewals(2)
	must(t, c.Kill(c.Processes()[leader].Name))
	p.awaitRenewals(3)
	for _, each := range append(others, b) {
		each.visit("#/queues/%2F/orders")
		each.see("alice", "orders", "Bindings")
	}

	readable := b.eval(`() => JSON.stringify([document.cookie, localStorage, sessionStorage, location.href])`)
	for _, node := range c.Processes() {
		log, err := os.ReadFile(node.Log())
		must(t, err)
		readable += string(log)
	}
	for _, hidden := range append(p.printed("secret "), secret) {
		if strings.Contains(readable, hidden) {
			t.Errorf("the page's storage or a log has %s", hidden)
		}
	}
	if failures := p.printed("event error"); failures != nil {
		t.Errorf("the provider refused grants: %q", failures)
	}

	_, err = b.page.Activate()
	must(t, err)
	b.click("Log out")
	await(t, "the revocation", func() bool { return p.printed("event revoked") != nil })
	for _, each := range append(others, b) {
		each.see(providerButton)
	}
	b.logInAs("alice") // the provider asks again, although it remembers the user
}

func TestProviderFailures(t *testing.T) {
	front := startBalancer(t, httptest.NewServer)
	base := front.URL + "/mq/"
	p := startProvider(t, base, "")
	c := startCluster(t, 1, p.flags()...)
	front.nodes.Store(new(c.HTTP()))
	open := func(t *testing.T, path string) *tab {
		p.setMode("up")
		b := newTab(t, base)
		b.expectStatus(401, 503)
		must(t, b.page.Navigate(base+path))
		b.arrive(providerButton)
		return b
	}

	t.Run("an error is text", func(t *testing.T) {
		b := open(t, "")
		b.logInAs(markup)
		b.see("access_denied: " + markup)
	})

	t.Run("a foreign state is refused", func(t *testing.T) {
		b := open(t, "js/oidc-oauth/login-callback.html?state=other&error=call+this+number")
		b.see("did not begin in this tab")
		b.seeNo("call this number")
	})

	t.Run("a refused renewal ends the session with its token", func(t *testing.T) {
		b := open(t, "")
		b.logInAs("alice")
		p.setMode("refuse")
		b.see("Your session has ended", "invalid_grant")
	})

	t.Run("a refused renewal leaves a valid token alone", func(t *testing.T) {
		b := open(t, "")
		b.logInAs("patient")
		p.setMode("refuse")
		b.eval(`() => {
			const key = Object.keys(localStorage).find((key) => key.startsWith('warren.renewal'));
			localStorage.setItem(key, JSON.stringify({ ...JSON.parse(localStorage.getItem(key)), due: 0 }));
		}`)
		b.see("cannot be renewed", "invalid_grant")
		b.visit("#/queues")
		b.see("patient", "Log out")
	})

	t.Run("the session continues after an outage", func(t *testing.T) {
		b := open(t, "")
		b.logInAs("alice")
		p.setMode("hang")
		b.see("Your session continues when")
		p.setMode("up")
		b.see("alice")
	})

	t.Run("a logout during an outage warns", func(t *testing.T) {
		b := open(t, "")
		b.logInAs("alice")
		p.setMode("hang")
		b.see("Your session continues when")
		b.click("Log out")
		b.see("has not confirmed the end of the session", providerButton)
	})

	t.Run("a stored user logs in during an outage", func(t *testing.T) {
		b := open(t, "")
		b.logInAs("alice")
		p.setMode("hang")
		b.see("Your session continues when")
		b.logIn("guest", "guest")
		b.see("guest")
	})
}
