//go:build rabbitmq

package rabbitmq

import (
	"crypto/tls"
	"fmt"
	"strings"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/coder/websocket"
	amqp "github.com/rabbitmq/amqp091-go"
)

var sites = []setup{
	{name: "queues", plugins: "rabbitmq_management", rows: queueRows},
	{name: "web", plugins: "rabbitmq_management,rabbitmq_prometheus,rabbitmq_web_stomp,rabbitmq_mqtt", rows: webRows},
	{name: "protocols", plugins: "rabbitmq_management,rabbitmq_mqtt,rabbitmq_web_stomp", rows: protocolRows,
		files: map[string]string{"definitions.json": protocolDefinitions}},
	{name: "certificates", plugins: "rabbitmq_auth_mechanism_ssl,rabbitmq_mqtt,rabbitmq_stomp", rows: certificateRows},
	{name: "mutual", plugins: "rabbitmq_management,rabbitmq_prometheus,rabbitmq_mqtt,rabbitmq_stomp,rabbitmq_web_mqtt,rabbitmq_web_stomp",
		rows: mutualRows, files: map[string]string{"advanced.config": optionalForWebSTOMP}},
	{name: "console", plugins: "rabbitmq_management,rabbitmq_prometheus,rabbitmq_mqtt", rows: consoleCertificateRows},
	{name: "aliases", plugins: "rabbitmq_management,rabbitmq_auth_backend_oauth2,rabbitmq_stomp", rows: aliasRows, files: map[string]string{"advanced.config": `
		[{rabbitmq_stomp, [{default_user, []}]},
		 {rabbitmq_auth_backend_oauth2, [{scope_aliases, #{
		   <<"admin">> => [<<"mq.read:*/*">>, <<"mq.write:*/*">>, <<"mq.configure:*/*">>, <<"mq.tag:administrator">>],
		   <<"api://mq/Read.All">> => [<<"mq.read:*/*">>], <<"CN=dev,O=x">> => <<"mq.read:*/*">>,
		   <<"twice">> => [<<"mq.read:*/*">>], <<"twice">> => [<<"mq.tag:management">>]}}]}].`}},
	{name: "tokens", plugins: "rabbitmq_auth_backend_oauth2,rabbitmq_prometheus", rows: tokenRows},
	{name: "directory", plugins: "rabbitmq_auth_backend_ldap,rabbitmq_web_mqtt,rabbitmq_stomp", rows: directoryRows,
		env: []string{"WARREN_LDAP_GRANTS=* => configure:*/* write:*/* read:*/*", "WARREN_PROXY_PROTOCOL_FROM=" + remote}},
	{name: "advanced", plugins: "rabbitmq_management", rows: advancedRows, files: map[string]string{"advanced.config": `
		[{rabbit, [{consumer_timeout, undefined}, % no timeout
		           {default_consumer_prefetch, {false, 5}},
		           {tcp_listeners, [{"0.0.0.0", 5673}]}, {loopback_users, []}, {default_pass, <<"secret">>},
		           {credit_flow_default_credit, {400, 200}}, {tcp_listen_options, [binary, {linger, {true, 0}}]}]},
		 {rabbitmq_management, [{tcp_config, [{port, 15673}, {ip, "127.0.0.1"}]}]}].`}},
}

const (
	appHome  = "app:secret@" + local + "/home"
	appOther = "app:secret@" + local + "/other"
	appAPI   = "http://app:secret@" + local + ":15672/api/"
	guestAt  = "guest:guest@"
)

var queueRows = []row{
	{"default user", "default_user = app\ndefault_pass = secret\ndefault_vhost = home", func(n *siteNode) string {
		return n.login(appHome) + n.login(guestAt+local) + n.login("app:secret@"+local)
	}, "ok refused refused"},
	{"its rights", "default_user_tags.administrator = true\ndefault_permissions.configure = ^[a-z]\n" +
		"default_permissions.read = .*\ndefault_permissions.write = .*", func(n *siteNode) string {
		return n.get(appAPI+"whoami").fields("tags") + n.declare(appHome, "jobs", nil) + n.declare(appHome, "Jobs", nil)
	}, "administrator ok refused"},
	{"cluster name", "cluster_name = plant", func(n *siteNode) string { return n.get(appAPI + "cluster-name").fields("name") }, "plant"},
	{"message size", "max_message_size = 4096", func(n *siteNode) string {
		return n.publish(appHome, "jobs", 1, 4096) + n.publish(appHome, "jobs", 1, 4097)
	}, "ok refused"},
	{"watermarks", "disk_free_limit.absolute = 60MB\nvm_memory_high_watermark.absolute = 1GiB", func(n *siteNode) (got string) {
		await(n.t, "the node's statistics", func() bool {
			got = n.get(appAPI+"nodes").fields("disk_free_limit", "mem_limit")
			return len(strings.Fields(got)) == 2
		})
		return got
	}, "60000000 1073741824"},
	{"queue type", "default_queue_type = quorum", func(n *siteNode) string {
		got := n.http("PUT", appAPI+"vhosts/other", "{}").outcome() + n.declare(appOther, "jobs", nil) + n.publish(appOther, "jobs", 100, 1)
		n.restart()
		return got + n.drain(appOther, "jobs") + n.get(appAPI+"vhosts/other").fields("default_queue_type")
	}, "ok ok ok 100 quorum"},
	{"queue type after a change of the vhost", "", func(n *siteNode) string {
		return n.http("PUT", appAPI+"vhosts/home", `{"description":"a"}`).outcome() + n.declare(appHome, "later", nil) +
			n.get(appAPI+"queues/home/later").fields("type")
	}, "ok ok quorum"},
	{"queue type in definitions", "", func(n *siteNode) string {
		return n.http("POST", appAPI+"definitions", `{"vhosts":[{"name":"t1"}],
			"queues":[{"vhost":"t1","name":"q","durable":true,"auto_delete":false,"arguments":{}}]}`).outcome() +
			n.get(appAPI+"queues/t1").fields("type")
	}, "ok quorum"},
	{"relaxed redeclaration", "quorum_queue.property_equivalence.relaxed_checks_on_redeclaration = true", func(n *siteNode) string {
		return n.declare(appHome, "jobs", amqp.Table{"x-queue-type": "classic"}) +
			n.declare(appHome, "jobs", amqp.Table{"x-queue-type": "classic", "x-max-length": 1})
	}, "ok refused"},
	{"default limits", "default_limits.vhosts.1.pattern = ^[ot]\ndefault_limits.vhosts.1.max_queues = 1\n" +
		"default_limits.vhosts.1.max_connections = 9", func(n *siteNode) string {
		return n.declare(appOther, "second", nil) + n.get(appAPI+"vhost-limits/t1").fields("max-connections")
	}, "refused 9"},
	{"default policies", "default_policies.operator.cap.vhost_pattern = ^home\ndefault_policies.operator.cap.queue_pattern = ^cap\n" +
		"default_policies.operator.cap.max_length = 2\ndefault_policies.operator.cap.message_ttl = 1h30m", func(n *siteNode) string {
		return n.declare(appHome, "capped", amqp.Table{"x-queue-type": "classic"}) + n.publish(appHome, "capped", 5, 1) +
			n.drain(appHome, "capped") + n.get(appAPI+"operator-policies/home/cap").fields("message-ttl", "apply-to") +
			n.get(appAPI+"operator-policies/other/cap").outcome()
	}, "ok ok 2 5400000 all refused"},
	{"new TTL", "", func(n *siteNode) (got string) {
		for _, kind := range []string{"classic", "quorum"} {
			got += n.declare(appHome, kind, amqp.Table{"x-queue-type": kind}) + n.publish(appHome, kind, 3, 1) +
				n.http("PUT", appAPI+"policies/home/"+kind, `{"pattern":"`+kind+`","definition":{"message-ttl":1}}`).outcome()
			await(n.t, "the policy", func() bool { return n.get(appAPI+"queues/home/"+kind).fields("message-ttl") == "1 " })
			got += n.drain(appHome, kind)
		}
		return got
	}, "ok ok ok 3 ok ok ok 3"},
	{"negative delivery limit", "", func(n *siteNode) (got string) {
		got = n.declare(appHome, "endless", nil) +
			n.http("PUT", appAPI+"policies/home/endless", `{"pattern":"endless","definition":{"delivery-limit":-1}}`).outcome()
		await(n.t, "the policy", func() bool { return n.get(appAPI+"queues/home/endless").fields("delivery-limit") == "-1 " })
		return got + n.get(appAPI+"queues/home/endless").fields("delivery_limit")
	}, "ok ok unlimited"},
	{"consumer timeout", "consumer_timeout = 900000", func(n *siteNode) (got string) {
		_, err := n.channel(appHome).Consume("later", "", false, false, false, false, nil)
		must(n.t, err)
		await(n.t, "the consumer", func() bool { got = n.get(appAPI + "consumers").fields("consumer_timeout"); return got != " " })
		return got
	}, "900000"},
}

const (
	console = "http://" + remote + ":15672"
	webAPI  = "http://" + guestAt + local + ":15672/rabbit/api/"
)

var webRows = []row{
	{"default ports", "", func(n *siteNode) string { return n.ports("5671", "1883", "15672", "15674", "15675") },
		"5671: 1883:LR6 15672:LR 15674:LR 15675:"},
	{"IPv4", "listeners.tcp.1 = 0.0.0.0:5672\nlisteners.tcp.2 = 5673\nstomp.listeners.tcp.1 = 0.0.0.0:61613",
		func(n *siteNode) string { return n.ports("5672", "5673", "61613") }, "5672:LR 5673:LR6 61613:LR"},
	{"guest", "", func(n *siteNode) string { return n.login(guestAt+local) + n.login(guestAt+remote) }, "ok refused"},
	{"anonymous MQTT", "mqtt.allow_anonymous = false", func(n *siteNode) string { return n.mqtt("1883").publish("a", "m") }, "refused"},
	{"origins", "", func(n *siteNode) string {
		return n.page("15674", "v12.stomp") + n.page("61613", "v12.stomp") + n.page("1883", "mqtt") + n.page("5672", "amqp")
	}, "ok refused refused refused"},
	{"routes without a login", "prometheus.tcp.ip = 127.0.0.1\nprometheus.tcp.port = 9419", func(n *siteNode) (got string) {
		for _, path := range []string{"/metrics", "/status", "/v1/cluster", "/rabbit/metrics"} {
			got += n.get(console + path).outcome()
		}
		return got + n.ports("9419")
	}, "refused refused refused refused 9419:L"},
	{"metrics", "prometheus.path = /own\nprometheus.return_per_object_metrics = true", func(n *siteNode) string {
		got := n.declare(local, "jobs", nil)
		await(n.t, "the queue's series", func() bool {
			r := n.get("http://" + local + ":9419/own")
			return r.status != 200 || strings.Contains(r.body, "\nrabbitmq_queue_messages_ready")
		})
		return got + fmt.Sprint(strings.Contains(n.get("http://"+local+":9419/own").body, "\nrabbitmq_queue_messages_ready{"))
	}, "ok true"},
	{"prefix", "management.path_prefix = /rabbit", func(n *siteNode) string {
		return n.get(webAPI+"queues/%2F/jobs").fields("type") + n.get(console+"/rabbit/").outcome() + n.get(console+"/rabbit").outcome()
	}, "classic ok ok"},
	{"CORS", "management.cors.allow_origins.1 = https://ops.example", func(n *siteNode) string {
		const origin, allowed = "https://ops.example", "Access-Control-Allow-Origin"
		return n.get(webAPI+"queues", "Origin", origin).headers(allowed, "Access-Control-Allow-Credentials") +
			n.http("OPTIONS", console+"/rabbit/api/vhosts/a", "", "Origin", origin, "Access-Control-Request-Method", "PUT",
				"Access-Control-Request-Headers", "authorization").headers("Access-Control-Allow-Headers") +
			n.http("PUT", webAPI+"vhosts/a", "{}", "Origin", origin, "Sec-Fetch-Site", "cross-site").outcome() +
			n.get(webAPI+"queues", "Origin", "https://other.example").headers(allowed)
	}, "https://ops.example true authorization ok"},
	{"headers", "management.csp.policy = default-src 'self'\nmanagement.hsts.policy = max-age=60\nmanagement.headers.frame_options = SAMEORIGIN\n" +
		"management.headers.xss_protection = 0\nmanagement.headers.content_type_options = nosniff", func(n *siteNode) string {
		return n.get(console+"/rabbit/").headers("Content-Security-Policy", "Strict-Transport-Security", "X-Frame-Options",
			"X-XSS-Protection", "X-Content-Type-Options")
	}, "default-src 'self' max-age=60 SAMEORIGIN 0 nosniff"},
	{"delivery limit without a queue type", "", func(n *siteNode) string {
		got := n.http("PUT", webAPI+"policies/%2F/p", `{"pattern":".","definition":{"delivery-limit":1}}`).outcome() + n.publish(local, "jobs", 1, 1)
		for ch, i := n.channel(local), 0; i < 4; i++ {
			d, _, _ := ch.Get("jobs", false)
			got += outcome(d.Reject(true))
		}
		return got
	}, "ok ok ok ok ok ok"},
}

var certificateRows = []row{
	{"ports", "listeners.tcp = none\nlisteners.ssl.1 = 5671\nmqtt.listeners.tcp = none\nmqtt.listeners.ssl.1 = 8883\n" +
		"stomp.listeners.tcp = none\nstomp.listeners.ssl.1 = 61614", func(n *siteNode) string { return n.ports("5671", "5672", "1883", "61613", "15692") },
		"5671:LR6 5672: 1883: 61613: 15692:"},
	{"certificates", "ssl_options.certfile = $NODE/cert.pem\nssl_options.keyfile = $NODE/key.pem\nssl_options.cacertfile = $CA\n" +
		"ssl_options.verify = verify_peer\nssl_options.fail_if_no_peer_cert = true\nssl_cert_login_from = common_name", func(n *siteNode) string {
		return n.secureLogin(n.tls(true, 0), &amqp.ExternalAuth{}) + n.secureLogin(n.tls(false, 0), &amqp.ExternalAuth{})
	}, "ok refused"},
	{"versions", "ssl_options.versions.1 = tlsv1.3", func(n *siteNode) string {
		return n.secureLogin(n.tls(true, tls.VersionTLS12), &amqp.ExternalAuth{})
	}, "refused"},
	{"mechanisms", "auth_mechanisms.1 = EXTERNAL", func(n *siteNode) string {
		return n.secureLogin(n.tls(true, 0), &amqp.PlainAuth{Username: "guest", Password: "guest"})
	}, "refused"},
	{"MQTT and STOMP", "mqtt.ssl_cert_login = true\nmqtt.allow_anonymous = false\nstomp.ssl_cert_login = true", func(n *siteNode) string {
		return n.mqtt("8883").publish("a", "m") + n.stomp("61614")
	}, "ok CONNECTED"},
	{"backup as guest", "", func(n *siteNode) string { return n.get("http://" + guestAt + local + ":15672/api/backup").outcome() }, "refused"},
}

var tokenRows = []row{
	{"connections", "listeners.tcp.1 = 5672\nlisteners.tcp.2 = 5673\nconnection_max = 20", func(n *siteNode) string {
		count := 0
		for count < 30 && n.login(local+":5673") == "ok " {
			count++
		}
		return fmt.Sprint(count)
	}, "20"},
	{"no management plugin", "", func(n *siteNode) string { return n.get(console + "/healthz/live").outcome() }, "refused"},
	{"metrics login", "prometheus.authentication.enabled = true", func(n *siteNode) string {
		return n.ports("15692") + n.get("http://"+local+":15692/metrics").outcome() + n.get("http://"+guestAt+local+":15692/metrics").outcome()
	}, "15692:LR refused ok"},
	{"audience", "auth_backends.1 = internal\nauth_backends.2 = oauth2\nauth_oauth2.resource_server_id = mq\n" +
		"auth_oauth2.signing_keys.one = $ETC/issuer.pem\nauth_oauth2.scope_prefix = own.", func(n *siteNode) string {
		return n.tokenLogin(local, `"aud":"mq","scope":"own.read:*/*"`) + n.tokenLogin(local, `"aud":"other","scope":"own.read:*/*"`) +
			n.tokenLogin(local, `"aud":"mq","scope":"mq.read:*/*"`)
	}, "ok refused refused"},
	{"scopes", "auth_oauth2.additional_scopes_key = roles\nauth_oauth2.scope_aliases.reader = own.read:*/*", func(n *siteNode) string {
		return n.tokenLogin(local, `"aud":"mq","roles":["own.read:*/*"]`) + n.tokenLogin(local, `"aud":"mq","scope":"reader"`)
	}, "ok ok"},
	{"loopback users", "auth_oauth2.preferred_username_claims.1 = name\nloopback_users.ops = true", func(n *siteNode) string {
		const claims = `"aud":"mq","scope":"own.read:*/*","name":`
		return n.tokenLogin(local, claims+`"ops"`) + n.tokenLogin(remote, claims+`"ops"`) + n.tokenLogin(remote, claims+`"app"`)
	}, "ok refused ok"},
}

var advancedRows = []row{
	{"lists are replaced", "listeners.tcp.1 = 5672\nlisteners.tcp.2 = 5674", func(n *siteNode) string {
		return n.ports("5672", "5673", "5674", "15672", "15673")
	}, "5672: 5673:LR 5674: 15672: 15673:L"},
	{"logins", "default_pass = other", func(n *siteNode) string {
		return n.login("guest:secret@"+remote+":5673") + n.login("guest:other@"+local+":5673")
	}, "ok refused"},
	{"default prefetch", "", func(n *siteNode) (got string) {
		const url = "guest:secret@" + local
		n.declare(url+":5673", "q", nil)
		_, err := n.channel(url+":5673").Consume("q", "", false, false, false, false, nil)
		must(n.t, err)
		await(n.t, "the consumer", func() bool {
			got = n.get("http://" + url + ":15673/api/consumers").fields("prefetch_count")
			return got != " "
		})
		return got
	}, "5"},
	{"HTTPS", "management.ssl.port = 15671\nmanagement.ssl.certfile = $NODE/cert.pem\nmanagement.ssl.keyfile = $NODE/key.pem",
		func(n *siteNode) string {
			return n.get("https://guest:secret@" + local + ":15671/api/overview").outcome()
		}, "ok"},
	{"any origin", "management.cors.allow_origins.1 = *", func(n *siteNode) string {
		return n.get("http://guest:secret@"+local+":15673/api/queues", "Origin", "http://a.example").headers("Access-Control-Allow-Origin",
			"Access-Control-Allow-Credentials")
	}, "http://a.example true"},
}

const protocolDefinitions = `{"vhosts": [{"name": "home"}, {"name": "other"}],
"users": [{"name": "app", "password": "secret", "tags": ["administrator"]}],
"permissions": [{"user": "app", "vhost": "home", "configure": ".*", "write": ".*", "read": ".*"},
	{"user": "app", "vhost": "other", "configure": ".*", "write": ".*", "read": ".*"}],
"topic_permissions": [{"user": "app", "vhost": "home", "exchange": "amq.topic", "write": "^[^x]", "read": ".*"}],
"global_parameters": [{"name": "mqtt_port_to_vhost_mapping", "value": {"1884": "other"}}],
"queues": [{"vhost": "home", "name": "q", "durable": true, "auto_delete": false, "arguments": {}},
	{"vhost": "other", "name": "q", "durable": true, "auto_delete": false, "arguments": {}}],
"bindings": [{"vhost": "home", "source": "amq.topic", "destination": "q", "destination_type": "queue", "routing_key": "a.b.c", "arguments": {}},
	{"vhost": "other", "source": "amq.topic", "destination": "q", "destination_type": "queue", "routing_key": "#", "arguments": {}}]}`

var protocolRows = []row{
	{"definitions", "definitions.import_backend = local_filesystem\ndefinitions.local.path = $ETC/definitions.json", func(n *siteNode) string {
		return n.login(appHome) + n.login(guestAt+local)
	}, "ok refused"},
	{"negotiated limits", "heartbeat = 600\nframe_max = 16384\nchannel_max = 7", func(n *siteNode) string {
		conn, err := n.dial("amqp://"+appHome, amqp.Config{})
		must(n.t, err)
		return fmt.Sprint(conn.Config.Heartbeat, conn.Config.FrameSize, conn.Config.ChannelMax)
	}, "10m0s 16384 7"},
	{"timestamps", "message_interceptors.incoming.set_header_timestamp.overwrite = false", func(n *siteNode) string {
		n.publish(appHome, "q", 1, 1)
		d, _, err := n.channel(appHome).Get("q", true)
		must(n.t, err)
		ms, _ := d.Headers["timestamp_in_ms"].(int64)
		return fmt.Sprint(ms/1000 == d.Timestamp.Unix())
	}, "true"},
	{"anonymous login", "anonymous_login_user = app\nanonymous_login_pass = secret\ndefault_vhost = home", func(n *siteNode) string {
		conn, err := amqp10.Dial(n.t.Context(), "amqp://"+local, &amqp10.ConnOptions{SASLType: amqp10.SASLTypeAnonymous()})
		must(n.t, err)
		defer conn.Close()
		session, err := conn.NewSession(n.t.Context(), nil)
		must(n.t, err)
		_, err = session.NewSender(n.t.Context(), "/queues/q", nil)
		return outcome(err)
	}, "ok"},
	{"MQTT's vhosts", "mqtt.vhost = home\nmqtt.listeners.tcp.1 = 1883\nmqtt.listeners.tcp.2 = 1884", func(n *siteNode) string {
		return n.mqtt("1883").publish("a/b/c", "m") + n.mqtt("1884").publish("a/b/c", "m") + n.drain(appHome, "q") + n.drain(appOther, "q")
	}, "ok ok 1 1"},
	{"dots in topics", "", func(n *siteNode) string { return n.mqtt("1883").publish("a/b.c", "m") + n.drain(appHome, "q") }, "ok 1"},
	{"MQTT's refusals", "mqtt.disconnect_on_unauthorized = false\nmqtt.max_packet_size_authenticated = 1000", func(n *siteNode) string {
		c := n.mqtt("1883")
		return c.publish("x", "m") + c.publish("t", strings.Repeat("m", 900)) + c.publish("t", strings.Repeat("m", 1100))
	}, "ok ok refused"},
	{"MQTT's deliveries", "mqtt.prefetch = 2\nmqtt.retained_message_store = rabbit_mqtt_retained_msg_store_noop", func(n *siteNode) string {
		return n.mqtt("1883").receive("a.b.c", 2, func() {
			for c, i := n.mqtt("1883"), 0; i < 5; i++ {
				c.publish("a/b/c", "m")
			}
		})
	}, "32 32"},
	{"STOMP", "stomp.default_user = app\nstomp.default_pass = secret\nstomp.default_vhost = other\nstomp.max_frame_size = 1000", func(n *siteNode) string {
		const send = "SEND\ndestination:/amq/queue/q\nreceipt:1\n\n"
		return strings.Replace(n.stomp("61613", send, send+strings.Repeat("m", 1100)), "closed", "ERROR", 1) + n.drain(appOther, "q")
	}, "CONNECTED RECEIPT ERROR 1"},
	{"WebSocket messages", "web_stomp.ws_frame = binary\nweb_stomp.tcp.port = 8080", func(n *siteNode) string {
		c, _, err := websocket.Dial(n.t.Context(), "ws://"+local+":8080/ws", nil)
		must(n.t, err)
		defer c.CloseNow()
		must(n.t, c.Write(n.t.Context(), websocket.MessageText, []byte("CONNECT\naccept-version:1.2\n\n\x00")))
		kind, text, err := c.Read(n.t.Context())
		must(n.t, err)
		return fmt.Sprintf("%v %.9s", kind, text)
	}, "MessageBinary CONNECTED"},
	{"unchanged definitions", "definitions.skip_if_unchanged = true", func(n *siteNode) string {
		got := n.http("DELETE", appAPI+"queues/other/q", "").outcome()
		n.restart()
		return got + n.get(appAPI+"queues/other/q").outcome()
	}, "ok refused"},
}
