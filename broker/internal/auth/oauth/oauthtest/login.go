package oauthtest

import (
	"crypto/rand"
	"encoding/json"
	"net/http"
	"net/url"

	"golang.org/x/oauth2"
)

// Client is the registration of the issuer's one client.
type Client struct {
	ID, Secret string
	BasicOnly  bool // the secret must be in the Authorization header
	// Refusal, unless "", is the error for wrong credentials, with status 400.
	Refusal string
	// GrantsNoScope refuses a renewal that names scopes, as if the user had been granted fewer.
	GrantsNoScope bool
}

// login is what a code or refresh token stands for.
type login struct {
	claims  Claims
	request url.Values // of the login page
}

// Register sets the client. Without a secret, its requests need an Origin header, as at Entra ID.
func (i *Issuer) Register(c Client) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.client, i.logins = c, map[string]login{}
}

// Authorize acts as a user who logs in at the page with this URL, and returns the code.
func (i *Issuer) Authorize(page string, claims Claims) string {
	u, err := url.Parse(page)
	must(i.t, err)
	i.mu.Lock()
	defer i.mu.Unlock()
	code := rand.Text()
	i.logins[code] = login{claims, u.Query()}
	return code
}

// Requests returns the forms that the token and revocation endpoints have received.
func (i *Issuer) Requests() []url.Values {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.requests
}

// serveClient serves the token and revocation endpoints. Codes and refresh tokens work once. Errors
// quote the request, as those of some providers do.
func (i *Issuer) serveClient(w http.ResponseWriter, r *http.Request) {
	_ = r.ParseForm() // a malformed request is refused below
	form := r.PostForm
	i.requests = append(i.requests, form)
	refuse := func(status int, code string) {
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(map[string]string{"error": code, "error_description": form.Encode()})
	}
	id, secret, basic := r.BasicAuth()
	if !basic {
		id, secret = form.Get("client_id"), form.Get("client_secret")
	}
	known := id == i.client.ID && secret == i.client.Secret && basic == i.client.BasicOnly
	switch {
	case !known && i.client.Refusal != "":
		refuse(http.StatusBadRequest, i.client.Refusal)
		return
	case !known || (secret == "") == (r.Header.Get("Origin") == ""):
		refuse(http.StatusUnauthorized, "invalid_client")
		return
	case form.Has("scope") && i.client.GrantsNoScope:
		refuse(http.StatusBadRequest, "invalid_scope")
		return
	}
	credential := form.Get("code") + form.Get("refresh_token") + form.Get("token")
	l, ok := i.logins[credential]
	delete(i.logins, credential)
	if form.Has("code") {
		ok = ok && l.request.Get("redirect_uri") == form.Get("redirect_uri") &&
			l.request.Get("code_challenge") == oauth2.S256ChallengeFromVerifier(form.Get("code_verifier"))
	}
	switch {
	case r.URL.Path == "/revoke":
	case !ok:
		refuse(http.StatusBadRequest, "invalid_grant")
	default:
		refresh := rand.Text()
		i.logins[refresh] = l
		_ = json.NewEncoder(w).Encode(map[string]string{"token_type": "Bearer", "refresh_token": refresh,
			"id_token":     Sign(i.t, i.keys[len(i.keys)-1], Claims{"nonce": l.request.Get("nonce")}),
			"access_token": Sign(i.t, i.keys[len(i.keys)-1], l.claims)})
	}
}
