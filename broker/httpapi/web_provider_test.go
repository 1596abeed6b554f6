package httpapi_test

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/admin/websession"
	"github.com/warrenmq/warren/broker/internal/auth/oauth/oauthtest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

const (
	clientSecret = "hunter2"
	startPath    = "/mq/v1/session/oauth/start?path=/mq/"
	finishPath   = "/mq/v1/session/oauth/finish?path=/mq/"
	renewPath    = "/mq/v1/session/oauth/renew?path=/mq/"
)

// providerCluster has a login button, and is behind a balancer that ends TLS.
type providerCluster struct {
	*loginCluster
	issuer *oauthtest.Issuer
	turn   int
}

func withProvider(t *testing.T, client oauthtest.Client, test func(*providerCluster), configure ...func(*server.Config)) {
	issuer := oauthtest.NewTLS(t) // has a real socket, so it runs outside the bubble
	issuer.Register(client)
	withLoginCluster(t, func(w *loginCluster) { test(&providerCluster{loginCluster: w, issuer: issuer}) },
		append([]func(*server.Config){func(c *server.Config) {
			c.HTTP.PathPrefix = "/mq"
			c.OAuth = server.OAuth{Issuer: issuer.URL, Audience: oauthtest.Audience, CAFile: issuer.CAFile,
				Client: server.OAuthClient{ID: client.ID, Secret: client.Secret,
					AuthorizationParams: url.Values{"audience": {"a"}}, TokenParams: url.Values{"resource": {"r"}}}}
		}}, configure...)...)
}

// next returns a client of the next node.
func (w *providerCluster) next() webtest.Client {
	w.turn++
	return w.Client(browserHost, w.Nodes[w.turn%len(w.Nodes)]).With("Origin", "https://example.com").With("Sec-Fetch-Site", "same-origin")
}

// answer is a response to one of the steps, with the last cookie that it sets.
type answer struct {
	URL, State, Token, Renewal string
	ExpiresIn                  float64 `json:"expires_in"`
	cookie                     *http.Cookie
}

func (w *providerCluster) step(c webtest.Client, path, body string) (a answer) {
	w.t.Helper()
	response := c.Must("POST", path, body)
	cookies := (&http.Response{Header: response.Header}).Cookies()
	if err := json.Unmarshal([]byte(response.Body), &a); err != nil || len(cookies) == 0 {
		w.t.Fatalf("%s: got %+v", path, response)
	}
	a.cookie = cookies[len(cookies)-1]
	if c := a.cookie; !c.HttpOnly || !c.Secure || c.Path != "/mq/" || strings.Contains(response.Body, c.Value) {
		w.t.Errorf("%s sets the cookie %s, and answers %s", path, c, response.Body)
	}
	return a
}

// on adds the cookie and the token.
func (a answer) on(c webtest.Client) webtest.Client { return session{a.Token, a.cookie}.on(c) }

func (a answer) renewal() string { return `{"renewal":"` + a.Renewal + `"}` }

// authorize logs in at the provider, and returns the start's answer and the body for the finish.
func (w *providerCluster) authorize(claims oauthtest.Claims) (answer, string) {
	begun := w.step(w.next(), startPath, "{}")
	return begun, `{"state":"` + begun.State + `","code":"` + w.issuer.Authorize(begun.URL, claims) + `"}`
}

func (w *providerCluster) logInAtProvider() answer {
	claims := w.issuer.Claims("bob", "tag:management")
	claims["padding"] = strings.Repeat("x", 20<<10)
	begun, body := w.authorize(claims)
	return w.step(begun.on(w.next()), finishPath, body)
}

func TestProviderLoginRenewalAndLogout(t *testing.T) {
	for name, client := range map[string]oauthtest.Client{"public": {ID: "c"}, "secret in the form": {ID: "c", Secret: clientSecret},
		"secret in a header":                           {ID: "c", Secret: clientSecret, BasicOnly: true},
		"secret in a header after unauthorized_client": {ID: "c", Secret: clientSecret, BasicOnly: true, Refusal: "unauthorized_client"},
		"fewer scopes granted":                         {ID: "c", GrantsNoScope: true}} {
		t.Run(name, func(t *testing.T) {
			withProvider(t, client, func(w *providerCluster) {
				w.next().Expect("GET", websession.Path, "", 200, `"oauth":"offered"`)
				page := w.step(w.next(), startPath, `{"reauthenticate":true}`).URL
				for _, want := range []string{w.issuer.URL + "/authorize?", "audience=a", "code_challenge_method=S256", "prompt=login",
					"scope=openid+profile", url.QueryEscape("https://example.com/mq/js/oidc-oauth/login-callback.html")} {
					if !strings.Contains(page, want) || strings.Contains(page, clientSecret) {
						t.Errorf("the login page is %s, want %s and no secret", page, want)
					}
				}
				first := w.logInAtProvider()
				if got := w.issuer.Requests()[0].Get("resource"); got != "r" || first.ExpiresIn <= 0 {
					t.Errorf("the token request has resource=%q, and the token lasts %v s", got, first.ExpiresIn)
				}
				last := first
				for range w.Nodes {
					time.Sleep(time.Second)
					last = w.step(last.on(w.next()), renewPath, last.renewal())
				}
				for _, a := range []answer{first, last} { // other tabs may still send the first token
					session{a.Token, last.cookie}.on(w.next()).Expect("GET", "/api/whoami", "", 200, `"name":"bob"`)
				}

				refusal := last.on(w.next()).Expect("POST", renewPath, first.renewal(), 401, "invalid_grant")
				requests := w.issuer.Requests()
				for _, hidden := range []string{clientSecret, requests[len(requests)-1].Get("refresh_token")} {
					if strings.Contains(refusal.Body, hidden) || w.log.Count(hidden) > 0 {
						t.Errorf("%s is in the log or in %s", hidden, refusal.Body)
					}
				}

				last.on(w.next()).Expect("DELETE", websession.Path, last.renewal(), 204, "")
				if requests = w.issuer.Requests(); !requests[len(requests)-1].Has("token") {
					t.Error("the logout has not revoked the refresh token")
				}
				last.on(w.next()).Expect("POST", renewPath, last.renewal(), 401, "has ended")
			})
		})
	}
}

func TestRenewalRepeatsTheScopesAndParametersOfTheLogin(t *testing.T) {
	withProvider(t, oauthtest.Client{ID: "c"}, func(w *providerCluster) {
		s := w.logInAtProvider()
		w.step(s.on(w.next()), renewPath, s.renewal())
		renewal := w.issuer.Requests()[1]
		renewal.Del("refresh_token")
		if got, want := renewal.Encode(), "client_id=c&grant_type=refresh_token&resource=r&scope=openid+profile"; got != want {
			t.Errorf("got the request %s, want %s", got, want)
		}
	})
}

func TestIDTokenMustHaveTheNonceOfItsLogin(t *testing.T) {
	withProvider(t, oauthtest.Client{ID: "c"}, func(w *providerCluster) {
		nonceOf := func(a answer) string {
			page, _ := url.Parse(a.URL)
			return page.Query().Get("nonce")
		}
		begun, other := w.step(w.next(), startPath, "{}"), w.step(w.next(), startPath, "{}")
		if len(nonceOf(begun)) < 16 || nonceOf(begun) == nonceOf(other) {
			t.Fatalf("two logins have the nonces %q and %q", nonceOf(begun), nonceOf(other))
		}
		code := w.issuer.Authorize(strings.Replace(begun.URL, nonceOf(begun), nonceOf(other), 1), w.issuer.Claims("bob", "tag:management"))
		begun.on(w.next()).Expect("POST", finishPath, `{"state":"`+begun.State+`","code":"`+code+`"}`, 401, "nonce")
	})
}

func TestProviderLoginRefusals(t *testing.T) {
	withProvider(t, oauthtest.Client{ID: "c"}, func(w *providerCluster) {
		bob := w.issuer.Claims("bob", "tag:management")
		begun, body := w.authorize(bob)
		other, _ := w.authorize(bob)
		w.next().Expect("POST", finishPath, body, 400, "invalid_state")
		other.on(w.next()).Expect("POST", finishPath, body, 400, "invalid_state")
		begun.on(w.next()).Expect("POST", finishPath, `{"state":"","error":"spoofed"}`, 400, "invalid_state")
		begun.on(w.next()).With("Sec-Fetch-Site", "cross-site").Expect("POST", finishPath, body, 403, "cross-origin")
		begun.on(w.next()).Expect("GET", finishPath, body, 405, "")
		begun.on(w.next()).Expect("POST", finishPath, "{", 400, "bad_request")
		if n := len(w.issuer.Requests()); n != 0 {
			t.Errorf("the provider got %d requests for refused states", n)
		}
		done := begun.on(w.next()).Must("POST", finishPath, body)
		if cookie := done.Header.Get("Set-Cookie"); !strings.HasPrefix(cookie, begun.cookie.Name+"=;") {
			t.Errorf("the finish sets %s, and so does not use up the state", cookie)
		}
		begun.on(w.next()).Expect("POST", finishPath, body, 401, "invalid_grant") // with a copy of the cookie

		stolen, body := w.authorize(bob)
		other.on(w.next()).Expect("POST", finishPath, strings.Replace(body, stolen.State, other.State, 1), 401, "invalid_grant")
		other.on(w.next()).Expect("POST", finishPath, `{"state":"`+other.State+`","error":"access_denied","error_description":"no"}`,
			401, "access_denied: no")

		foreign := w.issuer.Claims("bob", "tag:management")
		foreign["aud"] = "other"
		for want, claims := range map[string]oauthtest.Claims{"another audience": foreign, "one of the tags": w.issuer.Claims("app")} {
			begun, body := w.authorize(claims)
			begun.on(w.next()).Expect("POST", finishPath, body, 401, want)
		}

		s := w.logInAtProvider()
		w.next().Expect("POST", renewPath, s.renewal(), 401, "has ended")
		s.on(w.next()).Expect("POST", renewPath, answer{Renewal: s.Token}.renewal(), 401, "has ended")
		session{s.Renewal, s.cookie}.on(w.next()).Expect("GET", websession.Path, "", 200, loggedOut)
	})
}

func TestProviderOutage(t *testing.T) {
	withProvider(t, oauthtest.Client{ID: "c"}, func(w *providerCluster) {
		w.issuer.SetDown(true)
		w.next().Expect("POST", startPath, "{}", 503, "cannot reach the identity provider")
		w.logIn(w.root).on(w.next()).Expect("GET", "/api/whoami", "", 200, "root")
		w.issuer.SetDown(false)
		time.Sleep(5 * time.Second)
		synctest.Wait() // for the nodes to fetch the keys
		s := w.logInAtProvider()

		w.issuer.SetDown(true)
		s.on(w.next()).Expect("POST", renewPath, s.renewal(), 503, "cannot reach the identity provider")
		logout := s.on(w.next()).Expect("DELETE", websession.Path, s.renewal(), 503, "has not revoked the refresh token")
		if cookie := logout.Header.Get("Set-Cookie"); !strings.Contains(cookie, "Max-Age=0") {
			t.Errorf("the logout sets the cookie %q, want its deletion", cookie)
		}
		w.issuer.SetDown(false)
		time.Sleep(5 * time.Second)
		s.on(w.next()).Expect("POST", renewPath, s.renewal(), 401, "has ended")
		s.on(w.next()).Expect("DELETE", websession.Path, s.renewal(), 204, "")
	})
}

func TestFloodOfLoginsNeitherReachesTheProviderNorStopsRenewals(t *testing.T) {
	withProvider(t, oauthtest.Client{ID: "c"}, func(w *providerCluster) {
		s, node := w.logInAtProvider(), w.next()
		begun, began := w.step(node, startPath, "{}"), time.Now()
		for range 100 {
			begun.on(node).Do("POST", finishPath, `{"state":"`+begun.State+`","code":"guess"}`)
		}
		if got, limit := len(w.issuer.Requests())-1, 16*(1+int(time.Since(began).Seconds())); got > limit {
			t.Errorf("the provider got %d requests, want at most %d", got, limit)
		}
		session{"none", s.cookie}.on(node).Expect("POST", renewPath, s.renewal(), 429, "")
		w.step(s.on(node), renewPath, s.renewal())
	})
}

func TestRequiredProviderRefusesPasswordsOnlyInTheConsole(t *testing.T) {
	withProvider(t, oauthtest.Client{ID: "c"}, func(w *providerCluster) {
		w.next().Expect("GET", websession.Path, "", 200, `"oauth":"required"`)
		w.root.Expect("POST", websession.Path, "", 403, "only logins at the identity provider")
		w.root.Expect("GET", "/api/whoami", "", 200, "root")
		w.logInAtProvider()
	}, func(c *server.Config) { c.OAuth.Client.Required = true })
}

func TestProviderRoutesNeedAClientID(t *testing.T) {
	withProvider(t, oauthtest.Client{}, func(w *providerCluster) {
		w.next().Expect("POST", startPath, "{}", 404, "--oauth-client-id")
		w.next().Expect("GET", "/js/oidc-oauth/login-callback.html", "", 404, "")
	})
}
