//go:build clients

package mqtt

import (
	"cmp"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"testing"

	"github.com/go-rod/rod"
	"github.com/go-rod/rod/lib/launcher"
	"github.com/go-rod/rod/lib/proto"
)

// serveSite serves the test page and MQTT.js on a new origin, which it returns.
func serveSite(t *testing.T) string {
	routes := http.NewServeMux()
	routes.Handle("/", http.FileServer(http.Dir("testdata")))
	routes.HandleFunc("/mqtt.js", func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, os.Getenv("MQTT_JS")) })
	site := httptest.NewServer(routes)
	t.Cleanup(site.Close)
	return site.URL
}

func (c cluster) browser() {
	executable, err := exec.LookPath(cmp.Or(os.Getenv("CHROMIUM"), "chromium"))
	c.check(err)
	// Chromium's sandbox does not run as root. The resolver rule cuts it off from other hosts.
	process := launcher.New().Bin(executable).NoSandbox(os.Geteuid() == 0).
		Set("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1").Set("no-proxy-server").Set("disable-gpu")
	address, err := process.Launch()
	c.check(err)
	defer process.Cleanup()
	defer process.Kill()
	browser := rod.New().Context(c.ctx).ControlURL(address)
	c.check(browser.Connect())
	page, err := browser.Page(proto.TargetCreateTarget{})
	c.check(err)
	echo := func(origin string, version int) string {
		c.check(page.Navigate(origin))
		c.check(page.WaitLoad())
		result, err := page.Eval(`(...args) => echo(...args)`, "ws://"+c.plain[version%3]+"/mqtt", version)
		c.check(err)
		return result.Value.Str()
	}
	for _, version := range []int{4, 5} {
		c.equal(echo(c.origin, version), "0:true 1:true 2:true")
	}
	c.equal(echo(serveSite(c.T), 5), "closed")
}
