package config

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/warrenmq/warren/broker/server"
)

const maxTraceRate = 1_000_000

// Tracing holds the settings for OpenTelemetry spans.
type Tracing struct {
	OTLPEndpoint    string `name:"otlp-endpoint" env:"WARREN_OTLP_ENDPOINT" placeholder:"URL" group:"Tracing" help:"OpenTelemetry collector that receives spans for messages with a sampled traceparent header, such as http://localhost:4318. Warren sends protobuf over HTTP, and adds /v1/traces to a URL without a path. Off by default. Set it on every node."`
	OTLPHeadersFile string `name:"otlp-headers-file" env:"WARREN_OTLP_HEADERS_FILE" placeholder:"FILE" group:"Tracing" help:"File with HTTP headers for the collector, such as credentials. Each line is Name: value, or Name=value with percent-encoding. It is read at startup."`
	OTLPCA          string `name:"otlp-ca" env:"WARREN_OTLP_CA" placeholder:"FILE" group:"Tracing" help:"PEM file with the CA certificates that verify the collector. The default is the system's certificates."`
	TraceRate       Count  `env:"WARREN_TRACE_RATE" default:"1000" group:"Tracing" help:"Most messages per second that get OpenTelemetry spans, shared equally among busy virtual hosts."`

	otlpHeaders http.Header // the content of OTLPHeadersFile, once checked
}

func (t *Tracing) otlp() server.OTLP {
	return server.OTLP{Endpoint: strings.TrimSpace(t.OTLPEndpoint), Headers: t.otlpHeaders, CAFile: t.OTLPCA,
		Service: strings.TrimSpace(os.Getenv("OTEL_SERVICE_NAME"))}
}

func (t *Tracing) checkTracing(c *check) {
	c.count("trace-rate", t.TraceRate, 1, maxTraceRate)
	if t.otlp().Endpoint == "" && t.OTLPHeadersFile+t.OTLPCA != "" {
		c.add("otlp-endpoint", "is required with --otlp-headers-file and --otlp-ca")
	}
	if t.OTLPHeadersFile != "" && t.otlpHeaders == nil { // a pipe can be read only once
		f, err := os.Open(t.OTLPHeadersFile)
		if err == nil {
			defer f.Close()
			t.otlpHeaders, err = parseHeaders(f)
		}
		if failed, ok := errors.AsType[*fs.PathError](err); ok { // the path may be a header by mistake
			c.add("otlp-headers-file", "cannot read the file: %v", failed.Err)
		} else if err != nil {
			c.add("otlp-headers-file", "%v", err)
		}
	}
	if isFileContents(t.OTLPCA) {
		c.add("otlp-ca", "give the name of a file, not its contents")
	} else if err := t.otlp().Validate(); err != nil {
		c.problems = append(c.problems, err.Error())
	}
}

var (
	lineBreak      = regexp.MustCompile(`\r*\n|\r`)
	headerLine     = regexp.MustCompile(`^(\w[\w.-]*)\s*([:=])\s*(?:"([^"]*)"|'([^']*)'|(.*?))(?:\s+#.*)?$`)
	headerValue    = regexp.MustCompile(`^[!-<>-~][\t -~]*$`) // a leading = is the padding of a bare token
	secondHeader   = regexp.MustCompile(`,\s*[\w.-]+=`)
	reservedHeader = regexp.MustCompile(`(?i)^(content-(type|length)|(accept|content|transfer)-encoding|connection)$`)
)

// parseHeaders reads one HTTP header per line. Its errors never quote a value.
func parseHeaders(r io.Reader) (http.Header, error) {
	data, err := io.ReadAll(io.LimitReader(transform.NewReader(r, unicode.BOMOverride(transform.Nop)), maxSecretBytes+1))
	if err != nil {
		return nil, err
	}
	if len(data) > maxSecretBytes {
		return nil, fmt.Errorf("the file is longer than %d bytes", maxSecretBytes)
	}
	header := http.Header{}
	for i, line := range lineBreak.Split(string(data), -1) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		if err := addHeader(header, line); err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	if len(header) == 0 {
		return nil, errors.New("the file has no headers")
	}
	return header, nil
}

func addHeader(header http.Header, line string) (err error) {
	m := headerLine.FindStringSubmatch(line)
	if m == nil || strings.HasPrefix(line, "OTEL_") {
		return errors.New("must be a header, as Name: value or Name=value")
	}
	name, value := m[1], m[3]+m[4]+m[5]
	if m[2] == "=" { // the form of OTEL_EXPORTER_OTLP_HEADERS, from which such lines are copied
		if secondHeader.MatchString(value) {
			return errors.New("put each header on its own line, or write Name: value if this is one header")
		}
		if value, err = url.PathUnescape(value); err != nil {
			return errors.New("invalid percent-encoding; write Name: value for a literal %")
		}
	}
	switch {
	case !headerValue.MatchString(value):
		return errors.New("needs a name and a value of printable ASCII characters")
	case reservedHeader.MatchString(name):
		return fmt.Errorf("remove %s, which Warren manages itself", name)
	case header.Get(name) != "":
		return errors.New("repeats the name of an earlier header")
	}
	header.Set(name, value)
	return nil
}
