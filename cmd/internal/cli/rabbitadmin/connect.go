package rabbitadmin

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// variables maps the names after RABBITMQADMIN_ to options.
var variables = map[string]string{"CONFIG_FILE_PATH": "config", "NODE_ALIAS": "node", "TARGET_HOST": "hostname",
	"TARGET_PORT": "port", "BASE_URI": "base_uri", "API_PATH_PREFIX": "path_prefix", "TARGET_VHOST": "vhost",
	"USERNAME": "username", "PASSWORD": "password", "USE_TLS": "ssl", "TIMEOUT": "request_timeout", "QUIET_MODE": "quiet",
	"NON_INTERACTIVE_MODE": "non_interactive"}

// fileKeys maps the keys of the settings file that are not those of a flag to options.
var fileKeys = map[string]string{"tls": "ssl", "virtual_host": "vhost", "ca_certificate_bundle_path": "ssl_ca_cert_file",
	"client_certificate_file_path": "ssl_cert_file", "client_private_key_file_path": "ssl_key_file",
	"declare_vhost": "declare_vhost", "scheme": "scheme", "verbose": "verbose"}

func (c *call) setDefault(option, value string) {
	if _, given := c.options[option]; !given {
		c.options[option] = value
	}
}

// completeOptions takes missing options from the environment, and then from the settings file.
func (c *call) completeOptions() error {
	for name, option := range variables {
		if value := c.Getenv("RABBITMQADMIN_" + name); value != "" {
			c.setDefault(option, value)
			c.version2TLS = c.version2TLS || name == "USE_TLS"
		}
	}
	file := cmp.Or(c.options["config"], filepath.Join(cmp.Or(c.Getenv("HOME"), "/"), ".rabbitmqadmin.conf"))
	text, err := os.ReadFile(file)
	if err != nil && (c.options["config"] != "" || !errors.Is(err, fs.ErrNotExist)) {
		return err
	}
	if err := c.readSettings(string(text)); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	for _, p := range parameters(version1().options) {
		if value, given := c.options[p.key]; given && !p.takesValue && !c.isOn(p.key) && !strings.EqualFold(value, "false") {
			return fmt.Errorf("the setting %s must be true or false", p.key)
		}
	}
	return nil
}

// inherited names the section of the settings file whose keys belong to every other section.
const inherited = "DEFAULT"

// settingsLine is a line of the settings file that is not blank, a comment or a heading.
type settingsLine struct {
	number int
	text   string
}

// readSettings reads the section that --node names. Version 1 writes it as INI, and version 2 as TOML.
func (c *call) readSettings(text string) error {
	wanted, section, sections := cmp.Or(c.options["node"], "default"), "", map[string][]settingsLine{}
	for i, line := range strings.Split(strings.NewReplacer("\ufeff", "", "\r\n", "\n", "\r", "\n").Replace(text), "\n") {
		line = strings.TrimSpace(line)
		if name, ok := strings.CutPrefix(line, "["); ok {
			name, _, _ = strings.Cut(name, "]")
			section = strings.Trim(name, `"`)
			sections[section] = slices.Clip(sections[section]) // an empty section exists too
		} else if line != "" && line[0] != '#' && line[0] != ';' {
			sections[section] = append(sections[section], settingsLine{i + 1, line})
		}
	}
	own, found := sections[wanted]
	switch {
	case !found && wanted != "default":
		return fmt.Errorf("the section %q, which --node names, is missing", wanted)
	case !found && sections[inherited] != nil:
		c.warn("as in version 1, the section [DEFAULT] has no effect, because the settings file has no section [default]")
		return nil
	}
	known := parameters(version1().options + " " + version2().options)
	for _, line := range slices.Concat(own, sections[inherited]) {
		if err := c.readSetting(line.text, known); err != nil {
			return fmt.Errorf("line %d: %w", line.number, err)
		}
	}
	return nil
}

// readSetting sets the option of a line, unless it is set.
func (c *call) readSetting(line string, known []parameter) error {
	at := strings.IndexAny(line, "=:")
	key, value := strings.ToLower(strings.TrimSpace(line[:max(at, 0)])), strings.TrimSpace(line[at+1:])
	if fileKeys[key] == "" && !slices.ContainsFunc(known, func(p parameter) bool { return p.key == key }) {
		return fmt.Errorf("unknown setting %q; correct or remove it", key)
	}
	if key != "password" && unquote(value) == value { // a comment may follow
		value, _, _ = strings.Cut(value, " #")
		value = strings.TrimSpace(value)
	}
	c.setDefault(cmp.Or(fileKeys[key], key), unquote(value))
	c.version2TLS = c.version2TLS || key == "tls" || key == "scheme"
	return nil
}

// unquote returns the content of a TOML string, which a comment may follow, and any other value as it is.
func unquote(value string) string {
	match := regexp.MustCompile(`^(?:'([^']*)'|("(?:[^"\\]|\\.)*"))\s*(?:#.*)?$`).FindStringSubmatch(value)
	if match == nil {
		return value
	}
	if text, err := strconv.Unquote(match[2]); err == nil {
		return text
	}
	return match[1] + match[2]
}

// baseURL applies --base-uri to the other options, and returns the API's address.
func (c *call) baseURL() (string, error) {
	o := c.options
	if o["base_uri"] != "" {
		base, err := url.Parse(o["base_uri"])
		if err != nil || base.Hostname() == "" {
			return "", errors.New("--base-uri must look like http://HOST:15672")
		}
		o["scheme"], o["hostname"], o["port"] = base.Scheme, base.Hostname(), cmp.Or(base.Port(), o["port"])
		if base.User != nil {
			o["username"] = base.User.Username()
		}
		if password, ok := base.User.Password(); ok {
			o["password"] = password
		}
		c.setDefault("path_prefix", base.Path)
	}
	scheme, port := cmp.Or(o["scheme"], "http"), "15672"
	if c.isOn("ssl") {
		scheme = "https"
	}
	if scheme == "https" && (c.version == 2 || c.version2TLS) {
		port = "15671"
	}
	c.setDefault("hostname", "localhost")
	host := net.JoinHostPort(strings.Trim(o["hostname"], "[]"), cmp.Or(o["port"], port))
	return (&url.URL{Scheme: scheme, Host: host, Path: o["path_prefix"]}).String(), nil
}

func (c *call) connect() error {
	base, err := c.baseURL()
	if err != nil {
		return err
	}
	timeout, err := time.ParseDuration(cmp.Or(c.options["request_timeout"], "120") + "s")
	if err != nil || timeout <= 0 {
		return errors.New("the timeout must be a positive number of seconds")
	}
	secure, err := c.tlsConfig()
	if err != nil {
		return err
	}
	c.setDefault("username", "guest")
	c.setDefault("password", "guest")
	api, err := adminapi.New(adminapi.Config{URLs: []string{base}, User: c.options["username"], Password: c.options["password"],
		TLS: secure, Timeout: timeout})
	if err == nil {
		c.api = api.WithWarnings(c.warn)
	}
	return err
}

func (c *call) tlsConfig() (*tls.Config, error) {
	config := &tls.Config{InsecureSkipVerify: c.isOn("ssl_insecure")}
	if file := c.options["ssl_ca_cert_file"]; file != "" {
		text, err := os.ReadFile(file)
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(text) {
			return nil, cmp.Or(err, fmt.Errorf("%s holds no certificate in PEM format", file))
		}
	}
	if cert, key := c.options["ssl_cert_file"], c.options["ssl_key_file"]; cert+key != "" {
		pair, err := tls.LoadX509KeyPair(cmp.Or(cert, key), cmp.Or(key, cert))
		if err != nil {
			return nil, fmt.Errorf("read the client's certificate and key: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	if c.isOn("ssl_disable_hostname_verification") && !config.InsecureSkipVerify {
		config.InsecureSkipVerify = true
		config.VerifyConnection = func(s tls.ConnectionState) error { // still checks the chain
			options := x509.VerifyOptions{Roots: config.RootCAs, Intermediates: x509.NewCertPool()}
			for _, cert := range s.PeerCertificates[1:] {
				options.Intermediates.AddCert(cert)
			}
			_, err := s.PeerCertificates[0].Verify(options)
			return err
		}
	}
	return config, nil
}
