package simulation

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
)

// logOut begins a session of the console and ends it. It records the session if that was confirmed.
func (im *importer) logOut(node string) {
	address := "http://" + node + ":15672/v1/session"
	login, err := im.web.Post("http://guest:guest@"+node+":15672/v1/session", "", nil)
	if err != nil {
		return
	}
	defer login.Body.Close()
	var session struct{ Token string }
	if json.NewDecoder(login.Body).Decode(&session) != nil || session.Token == "" {
		return
	}
	cookie := login.Cookies()[0]
	request, _ := http.NewRequest(http.MethodDelete, address, nil) // the address is valid
	request.Header.Set("Warren-Session", session.Token)
	request.AddCookie(cookie)
	logout, err := im.web.Do(request)
	if err != nil {
		return
	}
	defer logout.Body.Close()
	if logout.StatusCode/100 == 2 {
		key, _ := base64.RawURLEncoding.DecodeString(cookie.Value)
		im.logouts = append(im.logouts, fmt.Sprintf("%x", sha256.Sum256(key)))
	}
}

// missingLogout describes the first confirmed logout that a node lacks, or returns "".
func (im *importer) missingLogout(loggedOut func(session string) bool) string {
	if i := slices.IndexFunc(im.logouts, func(session string) bool { return !loggedOut(session) }); i >= 0 {
		return fmt.Sprint("logout ", i)
	}
	return ""
}
