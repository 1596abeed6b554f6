//go:build clients

package mqtt

import (
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/go-rod/rod/lib/proto"

	"github.com/warrenmq/warren/cmd/internal/test/chromium"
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
	browser, stop, err := chromium.Start()
	c.check(err)
	defer stop()
	page, err := browser.Context(c.ctx).Page(proto.TargetCreateTarget{})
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
