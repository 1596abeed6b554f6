package rabbitadmin

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// mock is an API that records requests, and gives each the same response.
type mock struct {
	*httptest.Server
	requests chan string
	home     string
}

func newMock(t *testing.T, start func(*httptest.Server), status int, response string) *mock {
	m := &mock{requests: make(chan string, 16), home: t.TempDir()}
	m.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		user, password, _ := r.BasicAuth()
		m.requests <- fmt.Sprintf("%s:%s %s %s %s", user, password, r.Method, r.RequestURI, body)
		w.WriteHeader(status)
		fmt.Fprint(w, response)
	}))
	m.Config.ErrorLog = log.New(io.Discard, "", 0)
	start(m.Server)
	t.Cleanup(m.Close)
	return m
}

var plain = (*httptest.Server).Start

// run returns the output, and the last request if there was one.
func (m *mock) run(line string) (status int, output, request string) {
	address, _ := url.Parse(m.URL)
	env := map[string]string{"HOME": m.home, "RABBITMQADMIN_TARGET_HOST": address.Hostname(), "RABBITMQADMIN_TARGET_PORT": address.Port()}
	var out bytes.Buffer
	status = Main(strings.Fields(line), Env{Getenv: func(name string) string { return env[name] },
		In: strings.NewReader("\xff"), Out: &out, Err: &out})
	for len(m.requests) > 0 {
		request = <-m.requests
	}
	return status, out.String(), request
}

func (m *mock) write(t *testing.T, name string, content []byte) string {
	path := filepath.Join(m.home, name)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

var requests = map[string]string{
	"declare queue name=jobs durable=true":                         `guest:guest PUT /api/queues/%2F/jobs {"arguments":{},"auto_delete":false,"durable":true}`,
	"-qVa/b delete queue name=c/?#%":                               "DELETE /api/queues/a%2Fb/c%2F%3F%23%25 ",
	"queues declare --name a --type quorum --vhost v":              `/queues/v/a {"arguments":{"x-queue-type":"quorum"}`,
	`declare queue --name=a --arguments {"x-queue-type":"stream"}`: `{"x-queue-type":"stream"}`,
	"declare user name=a password=b tags= --password c":            `guest:c PUT /api/users/a {"password":"b","tags":""}`,
	"--password c declare user --name a --password b":              `guest:c PUT /api/users/a {"password":"b","tags":""}`,
	"-u a delete permissions --username b":                         "a:guest DELETE /api/permissions/%2F/b ",
	"--path-prefix /mq list queues":                                "GET /mq/api/queues?columns=name%2Cmessages ",
	"--path-prefix /mq/api queues list --columns message_count":    "GET /mq/api/queues/%2F?columns=messages ",
	"publish routing_key=a":                                        `amq.default/publish {"payload":"/w==","payload_encoding":"base64"`,
	"publish message -k a -m -p -p {}":                             `{"payload":"-p","payload_encoding":"string","properties":{},"routing_key":"a"}`,
	"get queue=a":                                                  `"ackmode":"ack_requeue_true"`,
	"get messages -q a":                                            `"ackmode":"ack_requeue_false"`,
	"-V a export definitions":                                      "GET /api/definitions ",
}

func TestRequests(t *testing.T) {
	m := newMock(t, plain, http.StatusOK, "{}")
	for line, want := range requests {
		if status, output, got := m.run(line); status != 0 || !strings.Contains(got, want) {
			t.Errorf("%s: sent %q with status %d and %q, want %q", line, got, status, output, want)
		}
	}
}

var mistakes = map[string]string{
	"":                                         "help lists",
	"shovels declare_amqp091 --name a":         "declare parameter",
	"--non-interactive frobnicate all":         "use rabbitmqctl",
	"delete queue name=a if_empty=true":        `no argument "if_empty"`,
	"delete queue --name a --dry-run":          `"--dry-run" is not supported`,
	"delete queue name=":                       "must not be",
	"delete queue name=..":                     "must not be",
	"declare exchange name=a":                  "type= is missing",
	"declare queue name=a durable=yes":         "true or false",
	"declare queue name=a arguments={":         "not valid JSON",
	"declare user name=a tags=":                "password",
	"get queue=a -f yaml":                      "raw_json",
	"get queue=a payload_file=absent/dir/file": "absent",
	"-N other list queues":                     `section "other"`,
	"list queues -V":                           "needs a value",
}

func TestMistakesSendNothing(t *testing.T) {
	m := newMock(t, plain, http.StatusOK, "{}")
	for line, want := range mistakes {
		if status, got, request := m.run(line); status != 1 || request != "" || !strings.Contains(got, want) {
			t.Errorf("%s: got %d %q after the request %q, want %q", line, status, got, request, want)
		}
	}
}

func TestOnlyTheAPIsSuccessCounts(t *testing.T) {
	for _, c := range []struct {
		status         int
		response, line string
		want           int
	}{
		{http.StatusNotFound, "{}", "delete queue name=a", 1},
		{http.StatusNotFound, "{}", "delete queue --name a --idempotently", 0},
		{http.StatusUnauthorized, "{}", "delete queue --name a --idempotently", 1},
		{http.StatusOK, "<html>", "declare queue name=a", 1},
	} {
		if got, output, _ := newMock(t, plain, c.status, c.response).run(c.line); got != c.want {
			t.Errorf("%+v: got %d %q", c, got, output)
		}
	}
}

func TestFormatsEscapeNames(t *testing.T) {
	m := newMock(t, plain, http.StatusOK, `[{"name":"a\u001b\t`+"\u009b"+`","messages":2}]`)
	for option, want := range map[string]string{
		"":               `| a\x1b\t\u009b | 2        |`,
		"-f tsv":         `a\x1b\t\u009b` + "\t2\n",
		"-f kvp":         `name="a\x1b\t\u009b" messages="2"`,
		"-f long":        `    name: a\x1b\t\u009b`,
		"-f bash":        `a\x1b\t\u009b`,
		"-f raw_json":    `"name":"a\u001b\t\u009b"`,
		"-f pretty_json": `"name": "a\u001b\t\u009b"`,
		"--non-interactive --columns name,messages": `a\x1b\t\u009b 2`,
	} {
		if _, got, _ := m.run("list queues " + option); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", option, got, want)
		}
	}
}

const settings = "[default]\nusername = a\npassword = b#c\ndeclare_vhost = v\n[new]\nusername = \"d\" # comment\nvirtual_host = 'w'\n"

func TestSettingsFile(t *testing.T) {
	m := newMock(t, plain, http.StatusOK, "")
	m.write(t, ".rabbitmqadmin.conf", []byte(settings))
	for options, want := range map[string]string{"": "a:b#c DELETE /api/queues/v/", "-u e": "e:b#c", "-N new": "d:guest DELETE /api/queues/w/"} {
		if _, output, got := m.run(options + " delete queue name=a"); !strings.HasPrefix(got, want) {
			t.Errorf("%s: sent %q with %q, want %q", options, got, output, want)
		}
	}
}

func TestSectionsInheritDEFAULT(t *testing.T) {
	for text, want := range map[string]string{
		"[DEFAULT]\nvhost = shop\n[default]\nUsername = a":                 "a:guest DELETE /api/queues/shop/",
		"[DEFAULT]\nvhost = shop\nPASSWORD = b #c\n[default]\nvhost = own": "guest:b #c DELETE /api/queues/own/",
		"[default]\nvhost = own\n[DEFAULT]\nvhost = shop":                  "guest:guest DELETE /api/queues/own/",
		"[DEFAULT]\nvhost = shop":                                          "guest:guest DELETE /api/queues/%2F/",
	} {
		m := newMock(t, plain, http.StatusOK, "")
		m.write(t, ".rabbitmqadmin.conf", []byte(text))
		_, output, got := m.run("delete queue name=a")
		if !strings.HasPrefix(got, want) || strings.Contains(output, "[DEFAULT]") == strings.Contains(text, "[default]") {
			t.Errorf("%q: sent %q with %q, want %q", text, got, output, want)
		}
	}
}

func TestDefaultPortForTLS(t *testing.T) {
	for _, c := range []struct{ file, variable, want string }{
		{"tls = true", "", "https://localhost:15671"},
		{"", "true", "https://localhost:15671"},
		{"tls = true\nport = 443", "", "https://localhost:443"},
		{"tls = false", "", "http://localhost:15672"},
		{"ssl = True", "", "https://localhost:15672"},
	} {
		home := &mock{home: t.TempDir()}
		home.write(t, ".rabbitmqadmin.conf", []byte("[default]\n"+c.file))
		env := map[string]string{"HOME": home.home, "RABBITMQADMIN_USE_TLS": c.variable}
		line, err := parseArgs([]string{"list", "queues"})
		run := &call{commandLine: line, Env: Env{Getenv: func(name string) string { return env[name] }}}
		if err != nil || run.completeOptions() != nil {
			t.Fatalf("%+v is refused", c)
		}
		if got, _ := run.baseURL(); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestTLS(t *testing.T) {
	m := newMock(t, (*httptest.Server).StartTLS, http.StatusOK, "[]")
	ca := m.write(t, "ca.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: m.Certificate().Raw}))
	for options, want := range map[string]int{
		"-s":                                 1,
		"-sk":                                0,
		"-k -U " + m.URL:                     0,
		"--use-tls --tls-ca-cert-file " + ca: 0,
		"-s -H localhost --ssl-ca-cert-file " + ca:                                     1,
		"-s --ssl-disable-hostname-verification":                                       1,
		"-s -H localhost --ssl-disable-hostname-verification --ssl-ca-cert-file " + ca: 0,
	} {
		if got, output, _ := m.run(options + " list users"); got != want {
			t.Errorf("%s: got %d %q, want %d", options, got, output, want)
		}
	}
}

// FuzzCommandLine checks that no argument changes the shape of a request.
func FuzzCommandLine(f *testing.F) {
	for _, lines := range []map[string]string{requests, mistakes} {
		for line := range lines {
			f.Add(line, settings+"[DEFAULT]\nPort: 1\n")
		}
	}
	f.Fuzz(func(t *testing.T, line, file string) {
		l, err := parseArgs(strings.Split(line, " "))
		c := &call{commandLine: l, Env: Env{Err: io.Discard}}
		if err != nil || !l.hasCommand() || c.readSettings(file) != nil {
			return
		}
		_, path, err := c.route()
		if err != nil {
			return
		}
		template := l.command.request
		if l.options["vhost"] == "" {
			template = strings.TrimSuffix(template, "/"+givenVhost)
		}
		segments := strings.Split(strings.TrimPrefix(path, "/api/"), "/")
		if len(segments) != strings.Count(template, "/")+1 || slices.Contains(segments, "") || strings.ContainsAny(path, "?# \n") {
			t.Errorf("the path %q does not fit %q", path, template)
		}
		if body, err := c.body(); err == nil && encode(body) == nil {
			t.Errorf("the body %q cannot be encoded", body)
		}
	})
}
