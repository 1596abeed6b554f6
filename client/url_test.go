package client

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/url"
	"strings"
	"testing"
	"time"
)

// urlSettings holds what a URL can select.
type urlSettings struct {
	hosts, user, password, vhost string
	tls                          bool
}

func settingsOf(text string, opts ...Option) (urlSettings, error) {
	hosts, opts, err := expandURL([]string{text}, opts)
	o := defaults()
	for _, opt := range opts {
		opt(&o)
	}
	return urlSettings{strings.Join(hosts, " "), o.login.user, o.login.secret, o.vhost, o.tls != nil}, err
}

var validURLs = map[string]urlSettings{
	"warren://n1":                          {"n1:5670", "", "", "/", false},
	"warren://u:p@n1:1,n2, n3/v":           {"n1:1 n2:5670 n3:5670", "u", "p", "v", false},
	" \tWarrenS://u@N1/\n":                 {"N1:5670", "u", "", "/", true},
	"warren://[::1],[fe80::1%25eth0]:2/":   {"[::1]:5670 [fe80::1%eth0]:2", "", "", "/", false},
	"warren://a%3Ab:%2F%25+@10.0.0.1/%2F":  {"10.0.0.1:5670", "a:b", "/%+", "/", false},
	"warren://a@b.c:p@s:s,w@n1/a%2fb%40+c": {"n1:5670", "a@b.c", "p@s:s,w", "a/b@+c", false},
	"warren://:token@n1":                   {"n1:5670", "", "token", "/", false},
}

// invalidURLs maps each address to a part of its error. The password is "secret".
var invalidURLs = map[string]string{
	"warren://":                        "host 1",
	"warren://u:secret":                "host 1",
	"warren://u:secret@":               "host 1",
	"warren://u:secret@n1,,n2":         "host 2",
	"warren://u:secret@n1:":            "host 1",
	"warren://u:secret@n1:0":           "host 1",
	"warren://u:secret@n1:65536":       "host 1",
	"warren://u:secret@::1":            "host 1",
	"warren://u:secret@[n1]":           "host 1",
	"warren://u:secret@n1/a/b":         "%2F",
	"warren://u:secret@n1/%zz":         "%25",
	"warren://u:secret@n1/a@b":         "%40",
	"warren://u:1/secret@n1":           "%2F",
	"warren://u:secret#@n1":            "%23",
	"warren://u:secret%@n1":            "%25",
	"warren://u:secret%00@n1":          "NUL",
	"warren://@n1":                     "user",
	"warren://n1?password=secret":      "query parameters",
	"warren://n1/v#secret":             "fragment",
	"warren://n1,warren://u:secret@n2": "another URL",
	"amqp://u:secret@n1/":              "amqp:// URLs are not accepted",
	"HTTP://u:secret@n1/":              "http:// URLs are not accepted",
	"u:secret@n1:5670":                 "warren://",
	"warren:/u:secret@n1":              "warren://",
	"u:secret://@n1":                   "warren://",
	`"warren://u:secret@n1"`:           "warren://",
}

func TestURLSettings(t *testing.T) {
	for text, want := range validURLs {
		if got, err := settingsOf(text); got != want || err != nil {
			t.Errorf("%q: got %+v and the error %v, want %+v", text, got, err, want)
		}
	}
}

func TestOptionsOverrideTheURL(t *testing.T) {
	got, err := settingsOf("warren://u:p@n1/v", WithCredentials("other", "word"), WithVhost("w"), WithTLS(&tls.Config{}))
	if want := (urlSettings{"n1:5670", "other", "word", "w", true}); got != want || err != nil {
		t.Errorf("got %+v and the error %v, want %+v", got, err, want)
	}
}

func TestInvalidURLsFailAtOnceWithoutThePassword(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	dialer := WithDialer(func(_ context.Context, addr string) (net.Conn, error) {
		t.Errorf("dialled %s", addr)
		return nil, errNotNative
	})
	check := func(text string, err error, want string) {
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %v, want an error with %q and without the password", text, err, want)
		}
	}
	for text, want := range invalidURLs {
		_, err := Dial(ctx, []string{text}, dialer)
		check(text, err, want)
		_, err = StatusOf(ctx, text, dialer)
		check(text, err, want)
	}
	_, err := Dial(ctx, strings.Split("warren://u:1,secret@n1", ","), dialer)
	check("a URL that was split at commas", err, "only server")
}

func TestCustomDialerKeepsItsOwnAddresses(t *testing.T) {
	reached := errors.New("reached the dialer")
	dialer := WithDialer(func(context.Context, string) (net.Conn, error) { return nil, reached })
	for _, address := range []string{"unix:///run/warren", "unix://@warren", "jump@n1:5670"} {
		if _, err := StatusOf(t.Context(), address, dialer); !errors.Is(err, reached) {
			t.Errorf("%s: got %v, want %v", address, err, reached)
		}
	}
}

func TestSecureURLUsesTLS(t *testing.T) {
	f, config := startSecureFake(t, 2)
	f.lead(1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	servers := []string{"warrens://" + strings.Join(f.addrs(), ",")}
	if _, err := Dial(ctx, servers); !has[*mismatchError](err) {
		t.Errorf("with the system's CAs: got %v, want an untrusted certificate", err)
	}
	conn, err := Dial(ctx, servers, WithTLS(config))
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.Close(ctx)
}

func FuzzURL(f *testing.F) {
	for text := range validURLs {
		f.Add(text)
	}
	for text := range invalidURLs {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		scheme, _ := cutScheme(text)
		if got, err := settingsOf(text); err == nil && (scheme == "warren" || scheme == "warrens") {
			hosts, _, _ := expandURL([]string{text}, nil)
			for _, host := range hosts {
				if _, _, err := net.SplitHostPort(host); err != nil || hasPassword(host) || got.vhost == "" {
					t.Errorf("%q gives the host %q and the vhost %q", text, host, got.vhost)
				}
			}
		}

		// Any text is a valid password once it is escaped.
		got, err := settingsOf("warren://" + url.UserPassword("u", text).String() + "@n1")
		if !strings.ContainsRune(text, 0) && (err != nil || got.password != text) {
			t.Errorf("the password %q became %q, with the error %v", text, got.password, err)
		}

		// Unescaped, it may be refused, but never appears in an error or becomes a host.
		got, err = settingsOf("warren://u:" + text + "secret" + text + "@n1")
		if err != nil && strings.Contains(err.Error(), "secret") || err == nil && got.hosts != "n1:5670" {
			t.Errorf("the password %q gives the hosts %q and the error %v", text, got.hosts, err)
		}
	})
}
