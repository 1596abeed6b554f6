package websession

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/oauth"
)

const (
	providerPath = Path + "/oauth/"
	callbackPath = "js/oidc-oauth/login-callback.html" // below the console's path, as in RabbitMQ

	loginTime       = 30 * time.Minute // for the user to log in at the provider
	maxRequestBytes = 64 << 10
	// maxProviderRequests limits those in progress and those begun in one second, once for all clients
	// and once more for users who are logged in.
	maxProviderRequests = 16

	// refreshMark precedes a sealed refresh token. No header may contain it, so a refresh token is
	// never taken for credentials, nor credentials sent to the provider.
	refreshMark = "\n"
	// basicMark takes its place if oauth.Credential.Basic is set.
	basicMark = "\r"
)

// providerRequest is the body of the requests below providerPath, and of a logout.
type providerRequest struct {
	Reauthenticate bool `json:"reauthenticate"` // start

	State            string `json:"state"` // finish
	Code             string `json:"code"`
	Error            string `json:"error"`
	ErrorDescription string `json:"error_description"`

	Renewal string `json:"renewal"` // renew and logout
}

type startBody struct {
	URL   string `json:"url"`
	State string `json:"state"`
}

func readRequest(w http.ResponseWriter, r *http.Request) (body providerRequest, ok bool) {
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequestBytes)).Decode(&body)
	return body, err == nil
}

// returnToConsole passes the provider's answer to the console's page, in a fragment, which reaches no
// server. The page completes the login, because a request from the provider's site has no cookies.
// The address is relative, since only the browser knows a proxy's prefix.
func returnToConsole(w http.ResponseWriter, r *http.Request) {
	query, answer := r.URL.Query(), url.Values{}
	for _, name := range []string{"state", "code", "error", "error_description"} {
		if query.Has(name) {
			answer.Set(name, query.Get(name))
		}
	}
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Location", "../../#oauth?"+answer.Encode())
	w.WriteHeader(http.StatusSeeOther)
}

// serveProvider serves the steps of a login at the identity provider.
func (e *endpoint) serveProvider(w http.ResponseWriter, r *http.Request, name string) {
	step := map[string]func(http.ResponseWriter, *http.Request, providerRequest){
		"start": e.start, "finish": e.finish, "renew": e.renew}[name]
	switch body, ok := readRequest(w, r); {
	case e.Provider == nil:
		writeJSON(w, http.StatusNotFound, errorBody{"not_found", "this node has no identity provider; set --oauth-client-id"})
	case step == nil:
		writeJSON(w, http.StatusNotFound, errorBody{"not_found", "use start, finish or renew"})
	case r.Method != http.MethodPost:
		w.Header().Set("Allow", "POST")
		writeJSON(w, http.StatusMethodNotAllowed, errorBody{"method_not_allowed", "use POST"})
	case !ok || !strings.HasPrefix(r.Header.Get("Origin"), "http"):
		writeJSON(w, http.StatusBadRequest, errorBody{"bad_request", "send a JSON object and the Origin header"})
	default:
		step(w, r, body)
	}
}

// redirectURI returns the callback's address as the browser sees it.
func redirectURI(r *http.Request) string {
	return r.Header.Get("Origin") + strings.TrimSuffix(cookiePath(r), "/") + "/" + callbackPath
}

// loginCookie names the cookie with a login's PKCE verifier. Each login has its own, so several tabs
// can log in at once, and a state is valid only in the browser that has this cookie.
func loginCookie(r *http.Request, state string) string { return cookieName(r) + "-" + state }

func (e *endpoint) start(w http.ResponseWriter, r *http.Request, body providerRequest) {
	state := rand.Text()
	page, verifier, err := e.Provider.Begin(r.Context(), redirectURI(r), state, body.Reauthenticate)
	if err != nil {
		writeProviderError(w, err)
		return
	}
	setCookie(w, r, loginCookie(r, state), verifier, int(loginTime.Seconds()))
	writeJSON(w, http.StatusOK, startBody{page, state})
}

func (e *endpoint) finish(w http.ResponseWriter, r *http.Request, body providerRequest) {
	verifier, err := r.Cookie(loginCookie(r, body.State))
	if err != nil {
		writeJSON(w, http.StatusBadRequest, errorBody{"invalid_state",
			"this login has expired, was already used, or began in another browser; log in again"})
		return
	}
	setCookie(w, r, verifier.Name, "", -1)
	if body.Error != "" || body.Code == "" {
		writeProviderError(w, oauth.ProviderRefusal(strings.Trim(body.Error+": "+body.ErrorDescription, ": ")))
		return
	}
	release := e.anyone.acquire()
	if release == nil {
		writeBusy(w)
		return
	}
	grant, err := e.Provider.Exchange(r.Context(), r.Header.Get("Origin"), redirectURI(r), body.Code, verifier.Value)
	release()
	if err != nil {
		writeProviderError(w, err)
		return
	}
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+grant.Access)
	if _, _, failure := e.user(r); failure != nil {
		writeFailure(w, failure)
		return
	}
	writeGrant(w, r, newKey(), grant)
}

// renew keeps the session's key, so the requests that other tabs have begun stay valid. It leaves
// the check of the new access token to the next request: a temporary failure here would lose the
// new refresh token.
func (e *endpoint) renew(w http.ResponseWriter, r *http.Request, body providerRequest) {
	refresh, key := refreshToken(r, body)
	if refresh.Text == "" || e.Access.LoggedOut(sessionID(key)) {
		writeJSON(w, http.StatusUnauthorized, errorBody{"not_authorized", "the session has ended; log in again"})
		return
	}
	release := e.admit(r)
	if release == nil {
		writeBusy(w)
		return
	}
	grant, err := e.Provider.Renew(r.Context(), r.Header.Get("Origin"), refresh)
	release()
	if err != nil {
		writeProviderError(w, err)
		return
	}
	writeGrant(w, r, key, grant)
}

// refreshToken returns the session's refresh token and key, or zero values if the request lacks either.
func refreshToken(r *http.Request, body providerRequest) (refresh oauth.Credential, key string) {
	cookie, err := r.Cookie(cookieName(r))
	if err != nil {
		return oauth.Credential{}, ""
	}
	marked := unseal(body.Renewal, cookie.Value, time.Now())
	for _, mark := range []string{refreshMark, basicMark} {
		if text, ok := strings.CutPrefix(marked, mark); ok {
			return oauth.Credential{Text: text, Basic: mark == basicMark}, cookie.Value
		}
	}
	return oauth.Credential{}, ""
}

func writeGrant(w http.ResponseWriter, r *http.Request, key string, grant oauth.Grant) {
	expires := time.Now().Add(lifetime)
	body := tokenBody{Token: seal("Bearer "+grant.Access, key, expires),
		ExpiresIn: min(max(time.Until(grant.Expires), 0), lifetime).Seconds()}
	mark := refreshMark
	if grant.Refresh.Basic {
		mark = basicMark
	}
	if grant.Refresh.Text != "" {
		body.Renewal = seal(mark+grant.Refresh.Text, key, expires)
	}
	setCookie(w, r, cookieName(r), key, int(lifetime.Seconds()))
	writeJSON(w, http.StatusOK, body)
}

func writeProviderError(w http.ResponseWriter, err error) {
	if errors.Is(err, oauth.ErrProviderDown) {
		writeJSON(w, http.StatusServiceUnavailable, errorBody{"service_unavailable", err.Error()})
	} else {
		writeJSON(w, http.StatusUnauthorized, errorBody{"not_authorized", err.Error()})
	}
}

func writeBusy(w http.ResponseWriter) {
	w.Header().Set("Retry-After", "1")
	writeJSON(w, http.StatusTooManyRequests, errorBody{"too_many_requests",
		"this node has too many requests for the identity provider; try again"})
}

// admit reserves a request to the provider, or returns nil. Any client can seal a refresh token, so
// only a valid session may use the slots that keep sessions renewed during a flood.
func (e *endpoint) admit(r *http.Request) (release func()) {
	if release = e.anyone.acquire(); release != nil {
		return release
	}
	if _, _, failure := e.user(withCredentials(r, r.Header.Get(tokenHeader))); failure != nil {
		return nil
	}
	return e.users.acquire()
}

// slots holds a value for each request to the provider that is in progress or began in the last second.
type slots chan struct{}

// acquire returns nil if no slot is free.
func (s slots) acquire() (release func()) {
	select {
	case s <- struct{}{}:
		free := time.Now().Add(time.Second)
		return func() { time.AfterFunc(time.Until(free), func() { <-s }) }
	default:
		return nil
	}
}
