package httpapi

import (
	"html/template"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/broker/internal/admin/webui"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/httpauth"
)

// console serves the console's page. For clients other than browsers, such as curl, the page also
// holds the status report if they may read it.
func (a *api) console(w http.ResponseWriter, r *http.Request, id *auth.Identity) {
	var report strings.Builder
	if !a.OpenConsole && !fromBrowser(r) && (id != nil || a.statusIsOpenTo(r)) {
		_ = statusTemplate.ExecuteTemplate(&report, "report", a.statusPage(r)) // cannot fail
	}
	webui.WritePage(w, template.HTML(report.String()))
}

// consoleLogin admits every browser, whose page holds no data and shows the login form. Uptime
// monitors without credentials get that page too, unless the node's settings require a login.
func (a *api) consoleLogin(r *http.Request) (*auth.Identity, *httpauth.Failure) {
	monitor := r.Header.Get("Authorization") == "" && (a.Access == nil || !a.Access.StatusNeedsLogin())
	if a.OpenConsole || fromBrowser(r) || monitor {
		return nil, nil
	}
	return a.statusLogin(r)
}

// fromBrowser checks the user agent too, because uptime monitors and Java's client accept HTML.
func fromBrowser(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Accept"), "text/html") && strings.HasPrefix(r.UserAgent(), "Mozilla/")
}

func consoleFile(w http.ResponseWriter, r *http.Request) {
	if !webui.ServeFile(w, r) {
		notFound(w, r)
	}
}
