//go:build clients

package stomp

import (
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/go-rod/rod"
)

// TestPageOfTheGuide chats between two tabs with the page as printed, apart from its address.
func TestPageOfTheGuide(t *testing.T) {
	const printed = "ws://127.0.0.1:61613/ws"
	guide, err := os.ReadFile("../../../../docs/use/stomp.md")
	must(t, err)
	_, html, _ := strings.Cut(string(guide), "```html\n")
	html, _, _ = strings.Cut(html, "```")
	if !strings.Contains(html, printed) {
		t.Fatalf("the guide has no page that connects to %s", printed)
	}
	c := startCluster(t, 1)
	html = strings.ReplaceAll(html, printed, "ws://"+c.nodes.STOMP()[0]+"/ws")
	c.site.HandleFunc("/chat.html", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, html) })

	var tabs []*rod.Page
	for _, text := range []string{"grün 🐇", "<b>世界</b>"} {
		sender := c.open("/chat.html")
		tabs = append(tabs, sender)
		must(t, rod.Try(func() {
			sender.MustElement("input").MustInput(text)
			sender.MustElement("button:enabled").MustClick()
			for _, tab := range tabs {
				tab.MustWait(`(text) => document.querySelector("li:last-child")?.textContent === text`, text)
			}
		}))
	}
}
