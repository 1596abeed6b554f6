package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
)

// startAuthService serves the administrator ops, and returns a URL with secrets that lacks its last word.
func startAuthService(t *testing.T) string {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasSuffix(r.URL.Path, "broken"):
			_, _ = io.WriteString(w, r.URL.String())
		case r.FormValue("username") == "ops":
			_, _ = io.WriteString(w, "allow administrator")
		default:
			_, _ = io.WriteString(w, "deny")
		}
	}))
	t.Cleanup(service.Close)
	return strings.Replace(service.URL, "//", "//node:"+planted+"@", 1) + "/" + planted + "/"
}

func authServiceFlags(t *testing.T, base string) []string {
	flags := anyPorts(t.TempDir())
	for _, subject := range []string{"user", "vhost", "resource", "topic"} {
		flags = append(flags, "--auth-http-"+subject+"-url="+base+subject+"?key="+planted)
	}
	return flags
}

func TestDoctorChecksTheAuthenticationService(t *testing.T) {
	base := startAuthService(t)
	flags := authServiceFlags(t, base)
	expectChecks(t, flags, "ok authentication service")
	flags = append(flags, "--auth-http-topic-url="+base+"broken")
	expectChecks(t, flags, "fail authentication service: --auth-http-topic-url at 127.0.0.1:")
	files, _, _ := runReport(t, flags...)
	expectReported(t, files, map[string]string{"settings.txt": "auth-http-user-url = (omitted)", "doctor.json": "authentication service"})
}

func TestMisplacedServiceURLIsNotPrinted(t *testing.T) {
	const address = "https://localhost/" + planted
	for _, command := range []string{"serve", "doctor"} {
		for _, flags := range [][]string{{"--auth-http-user-url", "=", address}, {"--auth-http-user-path=" + address},
			{"--auth-http-user-url " + address}, {"--auth-http-method", "--auth-http-user-url=" + address}} {
			out, failure, status := try("", append([]string{command}, flags...)...)
			if status == 0 || strings.Contains(out+failure, planted) {
				t.Errorf("%s %q: got %d and %q", command, flags, status, out+failure)
			}
		}
	}
}

func TestServiceUserAdministersWithoutStoredUsers(t *testing.T) {
	node := startNode(t, append(authServiceFlags(t, startAuthService(t)), "--auth-http-only")...)
	declare := []string{"declare", "vhost", "shop", "--servers", node.native}
	if _, failure, status := try("", declare...); status == 0 || !strings.Contains(failure, "--user") {
		t.Errorf("without a login, got %d and %q", status, failure)
	}
	t.Setenv("WARREN_PASSWORD", "guest")
	if _, failure, status := try("", append(declare, "--user=guest")...); status == 0 {
		t.Errorf("the default user got %d and %q", status, failure)
	}
	warren(t, "", append(declare, "--user=ops")...)
}

func TestRabbitMQCommandsNeedNoAuthenticationService(t *testing.T) {
	t.Parallel()
	settings, base := "auth_backends.1 = http\nlog.console.level = debug\n", startAuthService(t)
	for _, subject := range []string{"user", "vhost", "resource", "topic"} {
		settings += "auth_http." + subject + "_path = " + base + "broken\n"
	}
	s := newRabbitSite(t, settings)
	stop := s.start()
	s.ctl("add_vhost shop", 0, "")
	s.ctl("list_queues -p shop", 0, "")
	if log := stop(); strings.Contains(log, planted) {
		t.Errorf("the log has a URL's secret:\n%s", log)
	}
	if out := warren(t, "", "convert-config", filepath.Join(s.dir, "CONFIG_FILE")); strings.Contains(out, planted) {
		t.Errorf("the converted settings have a URL's secret:\n%s", out)
	}
}
