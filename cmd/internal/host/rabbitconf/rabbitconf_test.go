package rabbitconf

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type files map[string]string

func (f files) write(t *testing.T) string {
	dir := t.TempDir()
	for name, text := range f {
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir
}

// translate returns the settings, the seed and the notes as lines, or else the error.
func (f files) translate(t *testing.T, target Target, env ...string) string {
	dir := f.write(t)
	site, siteErr := Beside(dir, env)
	plugins, pluginsErr := site.Plugins()
	c, err := site.ReadConfig()
	text := fmt.Sprintln("error:", cmp.Or(siteErr, pluginsErr, err))
	if cmp.Or(siteErr, pluginsErr, err) == nil {
		result := c.Translate(target, plugins, 10<<30)
		text = result.Seed + "\n"
		for name, s := range result.Settings {
			text += name + "=" + strings.Join(s.Values, ",") + "\n"
		}
		if c := result.Cluster; c != nil {
			text += fmt.Sprintf("%s in %q joins %v\n", c.Self, c.Domain, c.Peers())
		}
		for _, n := range result.Notes {
			text += map[bool]string{true: "error: ", false: "note: "}[n.Fatal] + n.String() + "\n"
		}
	}
	return strings.ReplaceAll(text, dir+string(filepath.Separator), "")
}

// expect requires the text, and no error unless that is the text.
func expect(t *testing.T, input, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) || strings.Contains(got, "error: ") != strings.HasPrefix(want, "error: ") || strings.Contains(got, "hunter2") {
		t.Errorf("%.200q: want %q in:\n%s", input, want, got)
	}
}

const (
	withTLS       = "listeners.ssl.1 = 5671\nssl_options.certfile = c\nssl_options.cacertfile = ca\n"
	withMutualTLS = withTLS + "ssl_options.verify = verify_peer\n"
	withOAuth     = "auth_backends.1 = internal\nauth_backends.2 = oauth2\nauth_oauth2.resource_server_id = mq\n"
	withLDAP      = "auth_backends.1 = internal\nauth_backends.2.authn = ldap\nauth_backends.2.authz = internal\nauth_ldap.servers.1 = dc\n"
)

var examples = map[string]string{
	"": "amqp-addr=:5672\n",
	"\ufeff Default_Pass\t=\u00a0a b # c\r\n":               `"password":"a b"`,
	"default_pass = 'a#b' # c":                              `"password":"a#b"`,
	`default_pass = "a"`:                                    `"password":"\"a\""`,
	"default_pass = '''\na\n'''\nx = 1":                     "error: rabbitmq.conf:4: x: unknown setting",
	"default_pass = $(A)-$(default_user)\ndefault_user = u": `"password":"$(B)-u"`,
	"default_pass = $(default_pass)":                        "error: rabbitmq.conf:1: default_pass: its references are circular",
	"default_pass = $(B)":                                   "error: rabbitmq.conf:1: default_pass: the environment variable",
	"default_pass = ''":                                     "error: rabbitmq.conf:1: default_pass: must not be empty",
	"\ndefault_pass hunter2":                                "error: rabbitmq.conf:2: the line must",
	"default_pass = 'a'hunter2":                             "error: rabbitmq.conf:1: default_pass has text",
	"default_pass = #hunter2":                               "error: rabbitmq.conf:1: default_pass has no value",
	"default_pass = encrypted:a":                            "error: rabbitmq.conf:1: default_pass: Warren cannot decrypt",
	"[{rabbit, []}].":                                       "error: rabbitmq.conf:1: cannot read settings in Erlang",
	"include rabbitmq.conf":                                 "error: rabbitmq.conf: the settings exceed",

	"consumer_timeout = 86400000":                                   "consumer-timeout=24h0m0s\n",
	"consumer_timeout = 1h":                                         "error: rabbitmq.conf:1: consumer_timeout: must be a whole number",
	"max_message_size = 536870912":                                  "max-message-size=128MiB\n",
	"vm_memory_high_watermark.relative = 0.5":                       "memory=5120MiB\n",
	"vm_memory_high_watermark.absolute = 1TB":                       "memory=10240MiB\n",
	"disk_free_limit.absolute = 2G\ndisk_free_limit.relative = 1.0": "min-disk-free=2000000000\n",
	"listeners.tcp.1 = 127.0.0.1:1\nlisteners.tcp.2 = ::1:1":        "listen=amqp=[::1]:1,",
	"listeners.tcp.1 = 1\nlisteners.tcp = none":                     "amqp-addr=none\n",
	"management.ssl.port = 1\nmanagement.ssl.certfile = c":          "http-addr=none\n",
	"loopback_users.Ops\\.1 = true\nloopback_users.guest = false":   "loopback-users=Ops.1\n",
	"loopback_users.guest = true\nloopback_users = none":            "loopback-users=none\n",
	"loopback_users.guest = yes":                                    "error: rabbitmq.conf:1: loopback_users.guest: must be one of",
	"auth_mechanisms.1 = EXTERNAL":                                  "refuse-logins=password,anonymous,mqtt-certificate,stomp-certificate,guest-password\n",
	"anonymous_login_user = none":                                   "refuse-logins=certificate,anonymous,mqtt-certificate,mqtt-anonymous,stomp-certificate\n",
	"load_definitions = d\ndefault_user = guest":                    `"users":[]`,

	withOAuth + "auth_oauth2.scope_aliases.1.scope = s": "error: rabbitmq.conf:4: auth_oauth2.scope_aliases.1.scope: needs",

	withMutualTLS + "management.ssl.certfile = c\nprometheus.ssl.certfile = c":                                                "tls-port-client-certs=https=none,metrics-tls=none\n",
	withMutualTLS + "web_mqtt.ssl.verify = verify_peer\nweb_mqtt.ssl.fail_if_no_peer_cert = false\nweb_mqtt.ssl.certfile = c": "tls-port-client-certs=web-mqtts=optional\n",
	withTLS + "management.ssl.certfile = c\nmanagement.ssl.verify = verify_peer":                                              "tls-port-client-certs=amqps=none,mqtts=none,stomps=none,streams=none\n",

	withTLS: "tls-client-certs=none\n",
	withTLS + "ssl_options.verify = verify_peer":                                                "tls-client-certs=required\n",
	withTLS + "ssl_options.versions.1 = tlsv1.3":                                                "tls-min-version=tls1.3\n",
	withTLS + "management.ssl.certfile = other":                                                 "error: rabbitmq.conf:4: management.ssl.certfile: must equal",
	withLDAP + "auth_ldap.use_ssl = true":                                                       "ldap-servers=ldaps://dc:389\n",
	withLDAP + "auth_ldap.user_dn_pattern = uid=${username},o=x":                                "ldap-user-dn=uid={username},o=x\n",
	"auth_backends.1 = internal\nauth_backends.2 = oauth2\nauth_oauth2.resource_server_id = mq": "oauth-audience=mq\n",
	"auth_oauth2.issuer = https://a":                                                            "note: rabbitmq.conf:1: auth_oauth2.issuer: has no effect",
}

func TestTranslation(t *testing.T) {
	for text, want := range examples {
		expect(t, text, files{"rabbitmq.conf": text}.translate(t, RabbitMQServer, "A=$(B)"), want)
	}
}

func TestSettingsForLoginsTLSAndClusteringAreNeverIgnored(t *testing.T) {
	for _, line := range []string{"auth_backends.1 = amqp", "auth_backends.1 = ldap", "auth_backends.1 = oauth2", "auth_http.path = a",
		"auth_mechanisms.1 = GSSAPI", "default_users.a.password = hunter2", "credential_validator.min_length = 9",
		"management.disable_basic_auth = true", "management.login_session_timeout = 1", "proxy_protocol = true",
		"stomp.default_topic_exchange = a",
		"stomp.default_nack_requeue = false", "stomp.implicit_connect = true", "stomp.ssl_cert_login = yes", "stomp.proxy_protocol = true",
		"web_stomp.use_http_auth = true", "web_stomp.proxy_protocol = true", "web_stomp.ssl.crl_check = true",
		"ssl_options.crl_check = true", "ssl_options.ciphers.1 = a", "ssl_options.versions.1 = tlsv1.1", "ssl_options.verfy = verify_peer",
		"ssl_options.fail_if_no_peer_cert = true", "ssl_options.verify = peer", "definitions.https.url = https://a", "loopback_user = none",
		"cluster_formation.peer_discovery_backend = k8s", "cluster_formation.peer_discovery_backend = dns", "cluster_formation.aws.region = a"} {
		expect(t, line, files{"rabbitmq.conf": withTLS + line}.translate(t, RabbitMQServer), "error: rabbitmq.conf:4: "+strings.Fields(line)[0])
	}
}

func TestSTOMPPlugins(t *testing.T) {
	for text, want := range map[string]string{
		"": ",stomp=:61613,web-stomp=0.0.0.0:15674\n",
		"stomp.listeners.tcp = none\nweb_stomp.port = 1": ":15672,web-stomp=0.0.0.0:1\n",
		"web_stomp.tcp.port = 2\nweb_stomp.port = 1":     ",web-stomp=0.0.0.0:2\n",
		"web_stomp.port = x":                             "error: rabbitmq.conf:1: web_stomp.port",
		"web_stomp.ssl.certfile = c":                     ",web-stomps=0.0.0.0:15673\n",
		withTLS + "stomp.listeners.ssl.1 = 61614":        ",stomps=:61614,",
		"stomp.ssl_cert_login = true":                    "refuse-logins=certificate,mqtt-certificate\n",
	} {
		expect(t, text, files{"rabbitmq.conf": text, "enabled_plugins": "[rabbitmq_web_stomp_examples]."}.translate(t, RabbitMQServer), want)
	}
	expect(t, "all plugins", files{}.translate(t, RabbitMQServer, "RABBITMQ_ENABLED_PLUGINS=ALL"), ",web-stomp=")
	expect(t, "conversion", files{"rabbitmq.conf": "stomp.default_user = guest"}.translate(t, WarrenServe), "stomp-addr=:61613\n")
}

func TestSourcesAndTheirPrecedence(t *testing.T) {
	for _, c := range []struct {
		files     files
		env, want string
	}{
		{files{"rabbitmq.conf": "default_user = a", "conf.d/2.conf": "default_user = c", "conf.d/1.conf": "default_user = b", "conf.d/3.bak": "x"}, "", `"user":"c"`},
		{files{"rabbitmq.conf": "default_user = a"}, "RABBITMQ_DEFAULT_USER=$(b)", `"user":"$(b)"`},
		{files{"rabbitmq.conf": "include more/*", "more/a": "default_user = $(< ../name)", "name": "b\n"}, "", `"user":"b"`},
		{files{"rabbitmq.conf": "listeners.tcp.1 = 1"}, "RABBITMQ_NODE_PORT=2", "amqp-addr=:1\n"},
		{files{"rabbitmq-env.conf": "P=1\r\nexport NODE_PORT=\"${P}2\"'3' # c\nNODE_IP_ADDRESS=::2"}, "RABBITMQ_NODE_IP_ADDRESS=::1", "amqp-addr=[::1]:123\n"},
		{files{"rabbitmq-env.conf": "\nNODE_PORT=$(cat port)"}, "", "error: rabbitmq-env.conf:2"},
		{files{"advanced.config": "% none\n[ ]."}, "", "anonymous=none\n"},
		{files{"rabbitmq.conf": strings.Repeat("#", maxBytes+1)}, "", "error: rabbitmq.conf is larger"},
		{files{"enabled_plugins": "% c\r\n[ 'rabbitmq_web_mqtt',\r\n rabbitmq_stomp ].\r\n"}, "", ",mqtt=:1883,web-mqtt=0.0.0.0:15675,stomp=:61613\n"},
		{files{"enabled_plugins": "[rabbitmq_mqtt rabbitmq_stomp]."}, "", "error: enabled_plugins must be a list"},
		{files{}, "RABBITMQ_NODE_IP_ADDRESS=10.0.0.1", "listen=http=127.0.0.1:15672\n"},
		{files{"rabbitmq.conf": "listeners.tcp = none"}, "", "listen=http=127.0.0.1:15672\n"},
		{files{"rabbitmq.conf": "auth_mechanisms.1 = EXTERNAL"}, "", "listen=http=127.0.0.1:15672\n"},
		{files{"rabbitmq.conf": "listeners.tcp = none"}, "RABBITMQ_ENABLED_PLUGINS=rabbitmq_management", "listen=http=0.0.0.0:15672\n"},
		{files{"rabbitmq.conf": "cluster_partition_handling = autoheal"}, "", "note: rabbitmq.conf:1"},
		{files{}, `RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=+S 1 -rabbitmq_management load_definitions "/d.json"`, "load-definitions=/d.json\n"},
		{files{}, "RABBITMQ_SERVER_START_ARGS=-rabbit loopback_users [] -rabbit consumer_timeout 1000", "loopback-users=none\n"},
		{files{}, "RABBITMQ_DEFAULT_PASS_FILE=a", "error: RABBITMQ_DEFAULT_PASS_FILE"},
		{files{}, "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-rabbit auth_backends [a]", "error: RABBITMQ_SERVER"},
	} {
		expect(t, fmt.Sprint(c.files), c.files.translate(t, RabbitMQServer, c.env), c.want)
	}
}

func TestConversionWithDefinitionsNeedsANewPassword(t *testing.T) {
	for _, line := range []string{"default_user = app", "default_pass = guest", "loopback_users = none"} {
		site, err := Beside(files{"rabbitmq.conf": "load_definitions = d\n" + line}.write(t), nil)
		must(t, err)
		c, err := site.ReadConfig()
		must(t, err)
		if _, ok := c.Translate(WarrenServe, nil, 0).Secrets["default-password-file"]; !ok {
			t.Errorf("%s: the default user has the password guest", line)
		}
	}
}

func TestDataIsOnTheInnermostVolume(t *testing.T) {
	for existing, want := range map[string]string{
		".erlang.cookie":    "warren",
		"mnesia/a":          "mnesia/warren",
		"mnesia/rabbit@a/a": "mnesia/rabbit@a/warren",
		"mnesia/rabbit@old/quorum/a warren/identity": "warren",
		"mnesia/rabbit@old/quorum/a":                 "RabbitMQ's data",
		"mnesia/rabbit@old/warren/identity":          "a node's data",
		"mnesia/warren/identity warren/identity":     "a node's data",
	} {
		f := files{}
		for name := range strings.FieldsSeq(existing) {
			f[name] = ""
		}
		s := Site{home: f.write(t), env: map[string]string{"RABBITMQ_NODENAME": "rabbit@a"}}
		if err := s.CheckData(); err == nil && s.DataDir() != filepath.Join(s.home, want) || err != nil && !strings.Contains(err.Error(), "holds "+want) {
			t.Errorf("with %s: got %s and %v, want %s", existing, s.DataDir(), err, want)
		}
	}
}

func TestWarrensDataKeepsItsMeaningOfDots(t *testing.T) {
	for existing, want := range map[string]bool{"rabbit@a/quorum/a": true, "warren/identity": false} {
		text := files{"rabbitmq.conf": ""}.translate(t, WarrenServe, "RABBITMQ_MNESIA_BASE="+files{existing: ""}.write(t))
		if got := strings.Contains(text, "mqtt-dots="); got != want {
			t.Errorf("with %s, mqtt-dots is set: got %t, want %t", existing, got, want)
		}
	}
}

// FuzzConfig checks that an entry reads the same when it is written back, and that nothing panics.
func FuzzConfig(f *testing.F) {
	for text := range examples {
		f.Add(text)
	}
	for _, c := range clusterExamples {
		f.Add(c.settings)
	}
	f.Fuzz(func(t *testing.T, text string) {
		entries, _ := parse("f", text)
		c := &Config{entries: map[string]entry{}}
		for _, e := range entries {
			if e.key == "" {
				continue
			}
			c.put(e)
			if isKey(e.key) && !strings.Contains(e.value, "'") {
				again, err := parse("f", e.key+" = '"+e.value+"' # comment")
				if !slices.Equal(again, []entry{{e.key, e.value, "f:1"}}) {
					t.Fatalf("%q became %q: %v", e, again, err)
				}
			}
		}
		if c.expand() == nil {
			c.Translate(RabbitMQServer, ProvidedPlugins(), 1<<30)
			c.Translate(WarrenServe, ProvidedPlugins(), 0)
		}
	})
}

func FuzzOtherFiles(f *testing.F) {
	f.Add("[a, 'b']. % c")
	f.Add("A=1\nexport B=\"${A:-2}\"'x' # c")
	f.Fuzz(func(t *testing.T, text string) {
		names, _ := parsePlugins("f", text)
		if again, err := parsePlugins("f", "["+strings.Join(names, ",")+"]."); err != nil || !slices.Equal(again, names) {
			t.Fatalf("%q became %q: %v", names, again, err)
		}
		assigned, _ := parseAssignments("f", text, nil)
		for name := range assigned {
			if !strings.Contains(text, name+"=") {
				t.Fatalf("%q is not assigned", name)
			}
		}
	})
}

func TestTracingPluginNamesItsReplacement(t *testing.T) {
	if note, ok := PluginNote("rabbitmq_tracing"); !ok || note.Fatal || !strings.Contains(note.Reason, "warren trace") {
		t.Errorf("got %+v, %v", note, ok)
	}
}
