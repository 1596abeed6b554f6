package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestTracingSettings(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "http://c")
	if c := parseValid(t).Config(nil, ""); c.OTLP.Endpoint != "" || c.Broker.SpanRate != 1000 {
		t.Errorf("the defaults are %+v and %d", c.OTLP, c.Broker.SpanRate)
	}
	headers := "--otlp-headers-file=" + write(t, "headers", "authorization: secret")
	c := parseValid(t, "--otlp-endpoint= HTTP://c ", headers, "--trace-rate=5").Config(nil, "")
	if c.OTLP.Endpoint != "HTTP://c" || c.OTLP.Headers.Get("Authorization") != "secret" || c.Broker.SpanRate != 5 {
		t.Errorf("got %+v and %d", c.OTLP, c.Broker.SpanRate)
	}
	for flags, want := range map[string]string{
		"c:4318": "http://", "grpc://c": "http://", "http://:4318": "http://", "http://u:secret/@c": "http://",
		"http://secret/x@c": "percent-encode", "http://c:65536?secret": "port",
		"|" + headers:                             "is required",
		"http://u:secret@c|" + headers:            "cannot be combined",
		"http://c|--otlp-headers-file=key=secret": "cannot read",
		"http://c|--otlp-ca=ca.pem":               "https://",
		"https://c|--otlp-ca=missing.pem":         "--otlp-ca",
		"|--trace-rate=0":                         "--trace-rate",
	} {
		got := parse(t, strings.Split("--otlp-endpoint="+flags, "|")...).Problems()
		if len(got) != 1 || !strings.Contains(got[0], want) || strings.Contains(got[0], "secret") {
			t.Errorf("%s: got the problems %q, want one with %q", flags, got, want)
		}
	}
}

func TestOverriddenEndpointIsNotQuoted(t *testing.T) {
	t.Setenv("WARREN_OTLP_ENDPOINT", "http://c?k=secret")
	got := parse(t, "--config", write(t, "warren.toml", `otlp-endpoint = "http://c"`)).Warnings()
	if len(got) != 1 || strings.Contains(got[0], "secret") {
		t.Errorf("got the warnings %q", got)
	}
}

// headerFiles maps a file to part of its headers or of its error.
var headerFiles = map[string]string{
	"\ufeff# note\r\n\r\n a : b:c== \r\nd=e:f": "map[A:[b:c==] D:[e:f]]",
	"\xff\xfea\x00=\x00b\x00":                  "map[A:[b]]",
	"a=Basic%20b+c=\rd: %20,e=f":               "map[A:[Basic b+c=] D:[%20,e=f]]",
	"a = \"b #c\" # note\nd: e#f # note":       "map[A:[b #c] D:[e#f]]",
	"# note":                                   "no headers",
	"\nsecret":                                 "line 2: must be",
	"OTEL_EXPORTER_OTLP_HEADERS=a=secret":      "must be",
	"secret==":                                 "needs a name",
	"a=secret%0Ab":                             "printable",
	"a=secret%":                                "percent-encoding",
	"a=secret,b=c":                             "its own line",
	"a: secret\nA: b":                          "repeats",
	"Content-Type: secret":                     "remove Content-Type",
}

func TestHeadersFile(t *testing.T) {
	for text, want := range headerFiles {
		if got := fmt.Sprint(parseHeaders(strings.NewReader(text))); !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
	if _, err := parseHeaders(strings.NewReader("a: " + strings.Repeat("b", maxSecretBytes))); err == nil {
		t.Error("an oversized file was accepted")
	}
}

func FuzzHeadersFile(f *testing.F) {
	for text := range headerFiles {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		header, _ := parseHeaders(strings.NewReader(text))
		for name, values := range header {
			if len(values) != 1 || strings.ContainsAny(name, ": ") || strings.ContainsAny(name+values[0], "\r\n\x00\x7f") {
				t.Errorf("got the header %q: %q", name, values)
			}
		}
	})
}

func TestServiceNameComesFromTheEnvironment(t *testing.T) {
	t.Setenv("OTEL_SERVICE_NAME", "broker-east")
	if got := new(Tracing).otlp().Service; got != "broker-east" {
		t.Errorf("got the service %q, want broker-east", got)
	}
}
