package rabbitconf

import (
	"regexp"
	"strings"
	"testing"
)

func inRabbit(settings string) string { return "[{rabbit, [\n" + settings + "]}]." }

// withAliases returns the settings for OAuth 2, with the given value of scope_aliases on line 3.
func withAliases(value string) string {
	return "[{rabbit, [{auth_backends, [rabbit_auth_backend_internal, rabbit_auth_backend_oauth2]}]},\n" +
		`{rabbitmq_auth_backend_oauth2, [{resource_server_id, <<"mq">>},` + "\n{scope_aliases, " + value + "}]}]."
}

var erlangExamples = []struct{ text, want string }{
	{inRabbit("{consumer_timeout, undefined}"), "consumer-timeout=0s\n"},
	{"\ufeff%% é\r\n[ {'Rabbit' , [{HEARTBEAT, 1_0}]} % c\r\n].\r\n", "amqp-heartbeat=10s\n"},
	{inRabbit("{consumer_timeout, false}"), "consumer-timeout=0s\n"},
	{inRabbit("{default_consumer_prefetch, {false, 5}}"), "amqp-prefetch=5\n"},
	{"[{ssl, [{versions, ['tlsv1.2']}]}].", "note: advanced.config:1: ssl.versions"},
	{inRabbit("{channel_max, 16#ff}"), "amqp-channel-max=255\n"},
	{inRabbit(`{default_pass, <<"a%b\"" "$(C)"/utf8>>}`), `"password":"a%b\"$(C)"`},
	{inRabbit(`{default_permissions, [<<"a">>, <<>>, <<"c">>]}`), `"read":"c","user":"guest","vhost":"/","write":""`},
	{inRabbit("{default_user_tags, []}"), `"tags":""`},
	{inRabbit("{tcp_listeners, []}"), "amqp-addr=none\n"},
	{inRabbit(`{tcp_listeners, [1, {"::1", 2}]}`), "listen=amqp=[::1]:2,"},
	{inRabbit(`{loopback_users, [<<"Ops">>]}`), "loopback-users=Ops\n"},
	{inRabbit(`{vm_memory_high_watermark, {absolute, "1GiB"}}`), "memory=1024MiB\n"},
	{inRabbit("{disk_free_limit, {mem_relative, 0.5}}"), "min-disk-free=5120MiB\n"},
	{inRabbit("{default_queue_type, rabbit_quorum_queue}"), "default-queue-type=quorum\n"},
	{inRabbit("{cluster_nodes, {[], disc}}, {auth_backends, [rabbit_auth_backend_internal]}"), "amqp-addr=:5672\n"},
	{inRabbit(`{ssl_listeners, [1]}, {ssl_options, [{certfile, "c"}, {versions, ['tlsv1.3']}]}`), "tls-min-version=tls1.3\n"},
	{inRabbit("{credit_flow_default_credit, {400, 200}}"), "note: advanced.config:2: credit_flow_default_credit: ignored"},
	{inRabbit("{permit_deprecated_features, #{a => true}}"), "note: advanced.config:2: permit_deprecated_features: ignored"},
	{"[{kernel, [{inet_dist_listen_min, 1}]}].", "note: advanced.config:1: kernel.inet_dist_listen_min: ignored"},
	{`[{rabbitmq_stomp, [{default_user, [{login, "u"}, {passcode, "hunter2"}]}]}].`, "stomp-default-user=u\n"},
	{"[{rabbitmq_stomp, [{default_user, []}]}].", "stomp-anonymous"},
	{inRabbit(`{loopback_users, [<<"a\\.b">>]}`), `loopback-users=a\.b` + "\n"},
	{withAliases(`#{<<"admin">> => [<<"mq.read:*/*">>, <<"mq.tag:management">>]}`), "oauth-scope-aliases=admin=mq.read:*/* mq.tag:management\n"},
	{withAliases(`#{<<"api://mq/Read.All">> => [<<"r">>], <<"CN=a,O=b">> => <<"w">>}`), "oauth-scope-aliases=api://mq/Read.All=r,CN=a,O=b=w\n"},
	{withAliases(`#{<<"a.alias">> => <<"b">>, <<"a.scope">> => <<"s">>}`), "oauth-scope-aliases=a.alias=b,a.scope=s\n"},
	{withAliases(`#{<<"ssl_config">> => <<"r">>, <<"D\\.x">> => <<"w">>}`), `oauth-scope-aliases=ssl_config=r,D\.x=w` + "\n"},
	{withAliases(`#{<<"a">> => [<<"r">>, <<"w">>], <<"b">> => [], <<"a">> => [<<"c">>]}`), "oauth-scope-aliases=a=c\n"},

	{inRabbit("{auth_mechanisms, []}"), "error: advanced.config:2: auth_mechanisms"},
	{inRabbit("{auth_backends, [rabbit_auth_backend_amqp]}"), "error: advanced.config:2: auth_backends.1"},
	{inRabbit("{ssl_options, [{verify_fun, {m, f}}]}"), "error: advanced.config:2: ssl_options"},
	{inRabbit("{cluster_nodes, {['rabbit@a', rabbit@b], disc}}"), "joins [a:4369 b:4369]"},
	{inRabbit(`{default_pass, {encrypted, <<"hunter2">>}}`), "error: advanced.config:2: default_pass: Warren cannot decrypt"},
	{"[{rabbitmq_management, [{tcp_config, [{ip, {127,0,0,1}}]}]}].", "http=127.0.0.1:15672"},
	{"[{rabbitmq_shovel, [{shovels, [{a, []}]}]}].", "error: advanced.config:1: shovel.shovels"},

	{inRabbit("{a, 1},\n"), "error: advanced.config:3: a value is missing"},
	{inRabbit("{a, 1}\n{b, 2}"), "error: advanced.config:3: a comma is missing"},
	{inRabbit("{default_pass, \"hunter2}\n"), "error: advanced.config:2: a closing quote"},
	{inRabbit("heartbeat"), "error: advanced.config:2: the file must have the form"},
	{"[\n]\n\n", "error: advanced.config:2: the settings must end with a dot"},
	{"[].\n[].", "error: advanced.config:2: text follows"},
	{"\n" + strings.Repeat("[", 100_000), "error: advanced.config:2: values are nested"},
	{inRabbit("{a, [" + strings.Repeat("1,", 100_000) + "1]}"), "error: advanced.config:2: the file has more than"},
}

func TestAdvancedConfig(t *testing.T) {
	for _, c := range erlangExamples {
		expect(t, c.text, files{"advanced.config": c.text}.translate(t, RabbitMQServer), c.want)
	}
}

// Release 0.5.0 started with each of these, and took a part of the value for a name.
func TestUnsureValuesGrantNothing(t *testing.T) {
	const issuer = `[{rabbit, [{auth_backends, [rabbit_auth_backend_internal, rabbit_auth_backend_oauth2]}]},
		{rabbitmq_auth_backend_oauth2, [{resource_server_id, <<"mq">>}, {issuer, <<"https://i">>}, `
	for _, c := range []struct{ text, key string }{
		{withAliases(`[<<"GRANT">>]`), "scope_aliases"},
		{withAliases(`[[{alias, <<"a">>}, {scope, <<"GRANT">>}]]`), "scope_aliases"},
		{withAliases(`#{<<"a">> => #{<<"b">> => <<"GRANT">>}}`), "scope_aliases"},
		{withAliases(`#{<<"a">> => [[<<"GRANT">>]]}`), "scope_aliases"},
		{withAliases(`#{<<"a">> => [<<"mq.read:a/b GRANT">>]}`), "scope_aliases"},
		{withAliases(`#{<<"a">> => [<<"b=GRANT">>]}`), "scope_aliases"},
		{withAliases(`#{<<"a ">> => [<<"GRANT">>]}`), "scope_aliases"},
		{withAliases(`#{<<"a=s\\,b">> => [<<"GRANT">>]}`), "scope_aliases"},
		{issuer + `{'scope_aliases.a', [<<"GRANT">>]}]}].`, "scope_aliases"},
		{issuer + `{discovery_endpoint_params, [<<"GRANT">>]}]}].`, "discovery_endpoint_params"},
		{issuer + `{discovery_endpoint_params, [{a, [<<"GRANT">>]}]}]}].`, "discovery_endpoint_params"},
		{inRabbit("{default_user_tags, ['a,GRANT']}"), "default_user_tags"},
		{inRabbit(`{default_permissions, [[], <<>>, <<>>]}`), "default_permissions.configure"},
		{inRabbit("{default_pass, []}"), "default_pass"},
	} {
		site := files{"advanced.config": c.text}
		refusal := regexp.MustCompile(`error: advanced.config:\d: \S*` + c.key)
		if got := site.translate(t, RabbitMQServer, "WARREN_DATA_DIR="+t.TempDir()); !refusal.MatchString(got) {
			t.Errorf("%s: an empty node does not refuse %s:\n%s", c.text, c.key, got)
		}
		data := "WARREN_DATA_DIR=" + files{"identity": ""}.write(t)
		if got := site.translate(t, WarrenServe, data); !refusal.MatchString(got) {
			t.Errorf("%s: convert-config does not refuse %s:\n%s", c.text, c.key, got)
		}
		got := site.translate(t, RabbitMQServer, data)
		expect(t, c.text, got, "the node runs without this value")
		if strings.Contains(got, "GRANT") {
			t.Errorf("%s: a node with data uses the value:\n%s", c.text, got)
		}
	}
}

func TestUnsureAliasLeavesTheOthers(t *testing.T) {
	site := files{"rabbitmq.conf": "auth_oauth2.scope_aliases.replaced = r",
		"advanced.config": withAliases(`#{<<"a">> => [[]], <<"b">> => [<<"w">>]}`)}
	got := site.translate(t, RabbitMQServer, "WARREN_DATA_DIR="+files{"identity": ""}.write(t))
	expect(t, "two aliases", got, "oauth-scope-aliases=b=w\n")
}

func TestPrecedenceOfErlangSettings(t *testing.T) {
	const arguments = "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS="
	for _, c := range []struct {
		files     files
		env, want string
	}{
		{files{"rabbitmq.conf": "listeners.tcp.a = 1", "advanced.config": inRabbit("{tcp_listeners, [2]}")}, "", "amqp-addr=:2\n"},
		{files{"rabbitmq.conf": "listeners.tcp.a = 1", "rabbitmq.config": inRabbit("{heartbeat, 2}")}, "", "amqp-addr=:5672\n"},
		{files{"advanced.config": inRabbit("{heartbeat, 2}")}, arguments + "+S 2 -rabbit heartbeat 3", "amqp-heartbeat=3s\n"},
		{files{}, arguments + "-rabbit log_levels [{default,error}] disk_free_limit 2147483648 +P 9", "min-disk-free=2048MiB\n"},
		{files{}, arguments + `-rabbitmq_management path_prefix "/mq"`, "http-path-prefix=/mq\n"},
		{files{}, arguments + `-rabbitmq_mqtt exchange <<"x">>`, "note: RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: mqtt.exchange"},
		{files{}, arguments + "-kernel inet_dist_listen_min 1 -setcookie hunter2 +S 2:2", "ARGS: +S: Warren cannot"},
		{files{"rabbitmq.conf": "disk_free_limit.absolute = 9"}, arguments + "-rabbit disk_free_limit 1GB", "min-disk-free=9\n"},
		{files{}, arguments + `-rabbit load_definitions "/definitions.json" -rabbitmq_mqtt exchange x`, "load-definitions=/definitions.json\n"},
		{files{}, arguments + "-rabbit default_queue_type odd", "default-queue-type=classic\n"},
	} {
		expect(t, c.env, c.files.translate(t, RabbitMQServer, c.env), c.want)
	}
}

// FuzzErlang checks that errors have a line, and that nothing panics.
func FuzzErlang(f *testing.F) {
	for _, c := range erlangExamples {
		f.Add(c.text[:min(len(c.text), 200)])
	}
	located := regexp.MustCompile(`^f:[1-9]\d*: `)
	f.Fuzz(func(t *testing.T, text string) {
		c := &Config{entries: map[string]entry{}, site: Site{env: map[string]string{"RABBITMQ_SERVER_START_ARGS": "-rabbit " + text}}}
		if err := c.readErlang("f", text); err != nil && !located.MatchString(err.Error()) {
			t.Fatalf("the error has no line: %v", err)
		}
		c.readVariables()
		c.Translate(RabbitMQServer, ProvidedPlugins(), 1<<30)
	})
}
