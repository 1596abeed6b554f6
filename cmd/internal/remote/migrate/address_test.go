package migrate

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
)

func TestAddresses(t *testing.T) {
	for _, c := range []struct {
		parse      func(string) (*url.URL, error)
		text, want string
	}{
		{ParseManagementURL, " HTTP://u:secret@host:15672/#/queues ", "http://host:15672/"},
		{ParseManagementURL, "u:secret@[::1]:15672", "http://[::1]:15672"},
		{ParseManagementURL, "amqps://u:secret@host/v", "https://USER@host:15671"},
		{ParseManagementURL, "http://u:12/secret@host", "percent-encoded"},
		{ParseManagementURL, "http://u:secret%@host", "percent-encoded"},
		{ParseManagementURL, "http://u:secret", "percent-encoded"},
		{ParseManagementURL, "ftp://host", "management URL"},
		{ParseManagementURL, "host:70000", "from 1 to 65535"},
		{ParseAMQPURL, "host", "amqp://host:5672"},
		{ParseAMQPURL, "amqps://u:secret@host/%2F", "amqps://host:5671"},
		{ParseAMQPURL, "amqp://host/shop", "--only-vhost"},
		{ParseAMQPURL, "http://host", "amqp://"},
	} {
		u, err := c.parse(c.text)
		got := fmt.Sprint(err)
		if err == nil {
			got = withoutSecrets(u)
		}
		if !strings.Contains(got, c.want) || strings.Contains(got, "secret") {
			t.Errorf("%s: got %q, want %q", c.text, got, c.want)
		}
	}
}

func TestDeriveAMQP(t *testing.T) {
	o := overview{Node: "b", Listeners: []listener{{"a", "amqp", 1}, {"b", "amqp", 2}, {"c", "amqp", 3},
		{"a", "amqp/ssl", 4}, {"b", "http", 5}}}
	for scheme, want := range map[string]string{"http": "amqp://[::1]:2", "https": "amqps://[::1]:4"} {
		if got := deriveAMQP(&url.URL{Scheme: scheme, Host: "[::1]:80"}, o).String(); got != want {
			t.Errorf("%s: got %s, want %s", scheme, got, want)
		}
	}
}

func FuzzAddress(f *testing.F) {
	f.Add("amqp://u:p@host:1/", "a/b ü+%")
	f.Fuzz(func(t *testing.T, text, vhost string) {
		_, _ = ParseManagementURL(text)
		u, err := ParseAMQPURL(text)
		if err != nil {
			return
		}
		again, err := url.Parse(inVhost(*u, vhost))
		if err == nil && (again.Path != "/"+vhost || again.User.String() != u.User.String()) {
			t.Fatalf("%q in vhost %q became %v", text, vhost, again)
		}
	})
}
