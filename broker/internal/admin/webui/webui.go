package webui

import (
	"embed"
	"html/template"
	"net/http"
)

//go:embed assets
var assets embed.FS

// contentSecurityPolicy allows only the console's own files and requests to its own origin. Trusted
// Types without any policy make the browser refuse to parse a string as markup.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
	"connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
	"require-trusted-types-for 'script'; trusted-types 'none'"

var page = template.Must(template.ParseFS(assets, "assets/index.html"))

type pageData struct {
	Version  string
	Fallback template.HTML
}

// WritePage responds with the page that starts the console, which must be served one level above
// FilePrefix. Clients without JavaScript see fallback.
func WritePage(w http.ResponseWriter, fallback template.HTML) {
	h := w.Header()
	restrict(h)
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Cache-Control", "no-store")
	_ = page.Execute(w, pageData{version(), fallback}) // fails only if the client has disconnected
}

// restrict sets the headers that limit what a browser does with a response, unless the node's
// settings have.
func restrict(h http.Header) {
	for name, value := range map[string]string{"Content-Security-Policy": contentSecurityPolicy,
		"X-Content-Type-Options": "nosniff", "X-Frame-Options": "DENY", "Referrer-Policy": "same-origin"} {
		if h.Get(name) == "" {
			h.Set(name, value)
		}
	}
}
