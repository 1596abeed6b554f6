package directory

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/webservice"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
)

func webLogin(t *testing.T, c *webservice.Client, name, password string) (tags string, err error) {
	return c.Login(t.Context(), webservice.Attempt{Name: name, Password: password, Mismatch: func() {}})
}

func describe(tags string, err error) string {
	switch {
	case err == nil:
		return strings.TrimSpace("allow " + tags)
	case errors.Is(err, webservice.ErrDenied):
		return "deny"
	}
	return "unavailable"
}

func TestAnswersOfTheService(t *testing.T) {
	const secret = "p&ss wörd"
	text := func(status int, body string) func(http.ResponseWriter) {
		return func(w http.ResponseWriter) {
			w.Header().Set("Location", "/"+webtest.ServiceSecret+"/%")
			w.WriteHeader(status)
			_, _ = io.WriteString(w, body)
		}
	}
	raw := func(response string) func(http.ResponseWriter) {
		return func(w http.ResponseWriter) {
			conn, _, _ := http.NewResponseController(w).Hijack()
			_, _ = io.WriteString(conn, response)
			_ = conn.Close()
		}
	}
	for name, c := range map[string]struct {
		respond func(http.ResponseWriter)
		want    string
	}{
		"allow":          {text(200, "allow"), "allow"},
		"variations":     {text(201, "\ufeff ALLOW\r\n"), "allow"},
		"tags":           {text(200, "allow\tManagement  monitoring\n"), "allow management monitoring"},
		"deny":           {text(200, "Deny"), "deny"},
		"echoed reason":  {text(200, "deny "+secret+url.QueryEscape(secret)+" at "+webtest.ServiceSecret+"/user"), "deny"},
		"status 403":     {text(403, "allow"), "deny"},
		"status 422":     {text(422, ""), "deny"},
		"status 404":     {text(404, "deny"), "unavailable"},
		"status 405":     {text(405, "deny"), "unavailable"},
		"status 408":     {text(408, "deny"), "unavailable"},
		"status 429":     {text(429, "allow"), "unavailable"},
		"status 500":     {text(500, "allow"), "unavailable"},
		"status 202":     {text(202, "allow"), "unavailable"},
		"redirect":       {text(307, "allow"), "unavailable"},
		"allowed":        {text(200, "allowed"), "unavailable"},
		"empty":          {text(200, ""), "unavailable"},
		"echo":           {text(200, secret), "unavailable"},
		"too long":       {text(200, "allow"+strings.Repeat(" ", 4096)), "unavailable"},
		"truncated":      {raw("HTTP/1.1 200 OK\r\nContent-Length: 7\r\n\r\nallow"), "unavailable"},
		"echo, not HTTP": {raw("GET /" + webtest.ServiceSecret + "?" + url.QueryEscape(secret) + " HTTP/1.1\r\n\r\n"), "unavailable"},
		"unfinished body": {func(w http.ResponseWriter) {
			text(200, "allow")(w)
			w.(http.Flusher).Flush()
			time.Sleep(6 * time.Second)
		}, "unavailable"},
	} {
		for _, get := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				service := webtest.NewAuthService(t, webservice.Config{Get: get, CacheTime: time.Minute}, nil)
				service.Respond(func(w http.ResponseWriter, _ webtest.Question) { c.respond(w) })
				client := service.Client()
				tags, err := webLogin(t, client, "ann", secret)
				if got := describe(tags, err); got != c.want {
					t.Errorf("%s: got %q (%v), want %q", name, got, err, c.want)
				}
				for _, hidden := range []string{secret, url.QueryEscape(secret), webtest.ServiceSecret} {
					if strings.Contains(fmt.Sprint(err), hidden) {
						t.Errorf("%s: the error %q reveals %q", name, err, hidden)
					}
				}
				time.Sleep(2 * time.Second)
				service.Decide(decideByName)
				_, _ = webLogin(t, client, "ann", secret)
				questions := service.Questions()
				if asked := len(questions) > 1; asked != (c.want == "unavailable") {
					t.Errorf("%s: got the questions %q for two logins", name, questions)
				}
				expectText(t, name, questions[0], "user?password="+url.QueryEscape(secret)+"&username=ann")
			})
		}
	}
}

func TestCacheTimesOfTheService(t *testing.T) {
	user := &webservice.User{Name: "ann"}
	for name, c := range map[string]struct {
		cacheTime, want time.Duration
		ask             func(*testing.T, *webservice.Client)
	}{
		"login":               {time.Minute, time.Minute, func(t *testing.T, c *webservice.Client) { _, _ = webLogin(t, c, "ann", password) }},
		"refused login":       {time.Minute, 5 * time.Second, func(t *testing.T, c *webservice.Client) { _, _ = webLogin(t, c, "ann", "") }},
		"uncached login":      {0, time.Second, func(t *testing.T, c *webservice.Client) { _, _ = webLogin(t, c, "ann", password) }},
		"vhost":               {time.Minute, time.Minute, func(t *testing.T, c *webservice.Client) { _ = c.AskVhosts(t.Context(), user, "/") }},
		"refused vhost":       {time.Minute, 5 * time.Second, func(t *testing.T, c *webservice.Client) { _ = c.AskVhosts(t.Context(), user, "denied") }},
		"vhost without cache": {0, 5 * time.Second, func(t *testing.T, c *webservice.Client) { _ = c.AskVhosts(t.Context(), user, "/") }},
	} {
		synctest.Test(t, func(t *testing.T) {
			service := webtest.NewAuthService(t, webservice.Config{CacheTime: c.cacheTime}, decideByName)
			client := service.Client()
			for range 120 {
				c.ask(t, client)
				time.Sleep(time.Second)
			}
			time.Sleep(time.Hour) // nothing is refreshed in the background
			if got, want := len(service.Questions()), int(2*time.Minute/c.want); got != want {
				t.Errorf("%s: got %d questions in two minutes, want %d", name, got, want)
			}
		})
	}
}

func TestConcurrentQuestionsAreLimitedAndShared(t *testing.T) {
	login := func(name, password func(int) string) func(*testing.T, *webservice.Client, int) error {
		return func(t *testing.T, c *webservice.Client, i int) error {
			_, err := webLogin(t, c, name(i), password(i))
			return err
		}
	}
	read := func(name, queue func(int) string) func(*testing.T, *webservice.Client, int) error {
		return func(t *testing.T, c *webservice.Client, i int) error {
			return c.Resource(t.Context(), &webservice.User{Name: name(i)}, "/", "queue", queue(i), "read")
		}
	}
	same, each := func(int) string { return "same" }, func(i int) string { return fmt.Sprint(i) }
	for name, c := range map[string]struct {
		cacheTime            time.Duration
		ask                  func(*testing.T, *webservice.Client, int) error
		requests, concurrent int
	}{
		"equal logins":          {time.Minute, login(same, same), 1, 1},
		"equal uncached logins": {0, login(same, same), 200, 8},
		"logins of many":        {time.Minute, login(each, same), 200, 32},
		"equal questions":       {0, read(same, same), 1, 1},
		"questions of one":      {0, read(same, each), 200, 8},
		"questions of many":     {0, read(each, same), 200, 64},
	} {
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			running, most := 0, 0
			count := func(n int) {
				mu.Lock()
				defer mu.Unlock()
				running += n
				most = max(most, running)
			}
			service := webtest.NewAuthService(t, webservice.Config{CacheTime: c.cacheTime}, func(webtest.Question) string {
				count(1)
				defer count(-1)
				time.Sleep(100 * time.Millisecond)
				return "allow"
			})
			client := service.Client()
			concurrently(200, func(i int) {
				if err := c.ask(t, client, i); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			})
			if got := len(service.Questions()); got != c.requests || most != c.concurrent {
				t.Errorf("%s: got %d requests and %d at once, want %d and %d", name, got, most, c.requests, c.concurrent)
			}
		})
	}
}

func TestRetryOfAnImpatientLoginFindsTheAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		service := webtest.NewAuthService(t, webservice.Config{}, func(webtest.Question) string {
			time.Sleep(2 * time.Second)
			return "allow"
		})
		client, attempt := service.Client(), webservice.Attempt{Name: "ann", Patience: 1500 * time.Millisecond}
		for _, want := range []string{"unavailable", "allow"} {
			expectText(t, "login", describe(client.Login(t.Context(), attempt)), want)
			time.Sleep(time.Second)
		}
		if got := service.Questions(); len(got) != 1 {
			t.Errorf("got the questions %q, want one", got)
		}
	})
}

func TestCheckNamesTheFailingURL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		service := webtest.NewAuthService(t, webservice.Config{}, decideByName)
		client := service.Client()
		must(t, client.Check(t.Context()))
		service.Respond(func(w http.ResponseWriter, q webtest.Question) {
			w.WriteHeader(map[string]int{"user": 403, "vhost": 404, "resource": 500, "topic": 200}[q.About])
		})
		want := "--auth-http-vhost-url at service:80: the response has status 404; check the URL and --auth-http-method\n" +
			"--auth-http-topic-url at service:80: the response begins with neither allow nor deny"
		if got := fmt.Sprint(client.Check(t.Context())); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestRedirectsOfTheService(t *testing.T) {
	for name, c := range map[string]struct {
		status, hops int
		to           string
		get, post    string
	}{
		"status 301":   {301, 1, "", "allow", "unavailable"},
		"status 302":   {302, 1, "", "allow", "unavailable"},
		"status 307":   {307, 1, "", "allow", "allow"},
		"status 308":   {308, 1, "http://service", "allow", "allow"},
		"three":        {307, 3, "", "allow", "allow"},
		"four":         {307, 4, "", "unavailable", "unavailable"},
		"another host": {307, 1, "http://other", "unavailable", "unavailable"},
	} {
		for get, want := range map[bool]string{true: c.get, false: c.post} {
			synctest.Test(t, func(t *testing.T) {
				service, hops := webtest.NewAuthService(t, webservice.Config{Get: get}, nil), 0
				service.Respond(func(w http.ResponseWriter, q webtest.Question) {
					if hops == c.hops {
						_, _ = io.WriteString(w, decideByName(q))
						return
					}
					hops++
					target := c.to + "/" + webtest.ServiceSecret + "/user/"
					if get {
						target += "?" + q.Encode()
					}
					w.Header().Set("Location", target)
					w.WriteHeader(c.status)
				})
				_, err := webLogin(t, service.Client(), "ann", password)
				if got := describe("", err); got != want {
					t.Errorf("%s with get=%v: got %q (%v), want %q", name, get, got, err, want)
				}
				if text := fmt.Sprint(err); strings.Contains(text, password) || strings.Contains(text, webtest.ServiceSecret) {
					t.Errorf("%s: the error %q reveals a secret", name, err)
				}
			})
		}
	}
}

func TestRepeatedQuestionsDuringAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		service := webtest.NewAuthService(t, webservice.Config{}, decideByName)
		client, user := service.Client(), &webservice.User{Name: "ann", Decisions: new(webservice.Decisions)}
		expect := func(queue, want string) {
			t.Helper()
			expectText(t, queue, describe("", client.Resource(t.Context(), user, "/", "queue", queue, "read")), want)
		}
		expect("q", "allow")
		expect("denied", "deny")
		service.Respond(func(w http.ResponseWriter, _ webtest.Question) { w.WriteHeader(http.StatusBadGateway) })
		time.Sleep(time.Minute)
		expect("denied", "deny")
		expect("new", "unavailable")
		service.Questions()
		for range 1000 {
			expect("q", "allow")
			time.Sleep(10 * time.Millisecond)
		}
		if got := len(service.Questions()); got < 5 || got > 10 {
			t.Errorf("got %d requests in 10 s, want about one a second", got)
		}

		// The caller does not wait for this denial, and returns only after it has expired.
		service.Decide(func(webtest.Question) string {
			time.Sleep(3 * time.Second)
			return "deny"
		})
		for _, want := range []string{"allow", "deny"} {
			time.Sleep(time.Minute)
			expect("q", want)
		}
		service.Decide(decideByName)
		time.Sleep(time.Minute)
		expect("q", "allow")
	})
}
