//go:build browser

package console

import (
	"encoding/base64"
	"strings"
	"testing"
)

func TestLoginAndLogout(t *testing.T) {
	const password = "pässword ✓"
	c := startCluster(t, 1)
	c.api("PUT", "users/"+segment(markup), `{"password":"`+password+`","tags":"management"}`)
	c.api("PUT", "users/app", `{"password":"secret","tags":""}`)
	b := c.openLoginForm(0)
	b.expectStatus(401)
	for _, refused := range [][3]string{{markup, "wrong", "Login failed"}, {"app", "secret", "needs one of the tags"}} {
		b.fill("User name", refused[0])
		b.fill("Password", refused[1])
		b.click("Log in")
		b.see(refused[2])
	}

	b.logIn(markup, password)
	b.see(markup)
	readable := b.eval(`() => JSON.stringify([document.cookie, localStorage, sessionStorage])`)
	basic := base64.RawStdEncoding.EncodeToString([]byte(markup + ":" + password))
	if strings.Contains(readable, password) || strings.Contains(readable, basic) || strings.Contains(readable, "warren-key") {
		t.Errorf("scripts can read the credentials or their key: %s", readable)
	}
	must(t, b.page.Reload())
	b.visit("#/users")
	b.see("This page needs the administrator tag")

	b.click("Log out")
	b.see("User name")
	must(t, b.page.Reload())
	b.see("User name")

	b.logIn(markup, password)
	c.api("PUT", "users/"+segment(markup), `{"password":"another","tags":"management"}`)
	b.visit("#/queues")
	b.see("Your session has ended")
}
