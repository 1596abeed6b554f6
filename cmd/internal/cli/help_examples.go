package cli

// examples open the help of each command, and are keyed by its path. A command with subcommands and
// no entry shows the examples of its first subcommand. Lines are not wrapped, and must fit 76 columns.
var examples = map[string]string{
	"": `warren serve

# In another terminal:
warren declare queue orders
warren publish '' orders --body hello
warren get orders`,

	"serve": `# One node, for clients on this host. The console is at 127.0.0.1:15672.
warren serve

# The first of three nodes, with the certificates from warren tls init.
warren serve --node-id n1 --bind 10.0.0.1 --bootstrap-expect 3 \
  --join 10.0.0.1,10.0.0.2,10.0.0.3 --tls-dir warren-tls/n1 \
  --default-user admin --default-password-file admin.password

# A node with its settings in a file, whose keys are the names of the flags.
warren serve --config warren.toml`,

	"cluster status":          `warren cluster status`,
	"cluster remove":          `warren cluster remove n4`,
	"cluster transfer-leader": `warren cluster transfer-leader n2`,
	"cluster drain":           `warren cluster drain n2`,
	"cluster revive":          `warren cluster revive n2`,
	"cluster prepare-stop":    `warren cluster prepare-stop --max-wait 5m`,
	"cluster local":           `warren cluster local`,
	"health":                  `warren health --http 127.0.0.1:15672`,
	"doctor":                  `warren doctor --config warren.toml`,
	"tls init":                `warren tls init n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3`,
	"tls node":                `warren tls node n4=10.0.0.4`,
	"tls client":              `warren tls client billing --days 90`,
	"tls rotate trust":        `warren tls rotate trust --dir warren-tls`,
	"tls rotate use":          `warren tls rotate use --dir warren-tls`,
	"tls rotate drop":         `warren tls rotate drop --dir warren-tls`,

	"publish": `# To the queue orders.
warren publish '' orders --body hello

# To the exchange shop, with a routing key and a header.
warren publish shop order.paid --body '{"id":42}' --header customer=7

# A delayed message that replaces an earlier one, and its cancellation.
warren publish '' orders --body hi --header x-delay=1h --header x-delay-id=7
warren publish '' orders --body '' --header x-delay-cancel=7`,

	"consume": `# Take ten messages from a queue.
warren consume orders --count 10

# Read a stream from its beginning.
warren consume events --offset first`,

	"peek": `warren peek orders --header customer=7 --limit 5

# The jobs of a queue that are not due yet.
warren peek reminders --scheduled

# The messages that the default exchange delays for the queue reminders.
warren peek --delayed '' --key reminders`,

	"get":     `warren get orders --requeue`,
	"trace":   `warren trace --exchange shop --key 'order.*' --duration 30s`,
	"move":    `warren move orders --to later --header customer=7 --dry-run`,
	"redrive": `warren redrive failed-orders --limit 100 --dry-run`,
	"purge":   `warren purge test-orders`,
	"pause": `warren pause test-orders

# All queues whose name starts with "test-", without being asked.
warren pause --matching '^test-' --yes`,
	"resume":  `warren resume test-orders`,
	"explain": `warren explain orders`,

	"list queues":            `warren list queues`,
	"list exchanges":         `warren list exchanges`,
	"list bindings":          `warren list bindings`,
	"list vhosts":            `warren list vhosts`,
	"list consumers":         `warren list consumers`,
	"list connections":       `warren list connections --json`,
	"list channels":          `warren list channels --json`,
	"list shovels":           `warren list shovels`,
	"list discards":          `warren list discards`,
	"list policies":          `warren list policies`,
	"list limits":            `warren list limits --vhost staging`,
	"list users":             `warren list users`,
	"list permissions":       `warren list permissions`,
	"list topic-permissions": `warren list topic-permissions`,

	"declare exchange": `warren declare exchange shop --type topic`,
	"declare queue":    `warren declare queue orders`,
	"declare stream":   `warren declare stream events --max-age 7D`,
	"declare vhost":    `warren declare vhost staging`,

	"bind": `# A topic exchange compares the routing key with a pattern.
warren bind shop orders --key 'order.*'

# A headers exchange ignores keys, and compares headers with the arguments.
warren bind amq.headers orders --argument x-match=all --argument size=large`,

	"unbind": `warren unbind shop test-orders --key 'order.*'`,

	"set limit":  `warren set limit max-queues 1000 --vhost staging`,
	"set policy": `warren set policy test-ttl '^test-' message-ttl=60000 --apply-to queues`,
	"set vhost":  `warren set vhost staging --description 'Tests before a release'`,
	"set user":   `warren set user billing --new-password-file billing.password`,
	"set permission": `warren set permission billing --configure '^billing\.' \
  --write '^billing\.' --read '^billing\.'`,
	"set topic-permission": `warren set topic-permission billing shop \
  --write '^invoice\.' --read '^order\.'`,

	"delete exchange": `warren delete exchange test-shop --if-unused`,
	"delete queue": `warren delete queue test-orders --if-empty

# All queues whose name starts with "tmp.", after a preview.
warren delete queue --matching '^tmp\.'`,
	"delete limit": `warren delete limit max-queues --vhost staging`,
	"delete messages": `warren delete messages orders --header customer=7 --dry-run
warren delete messages --delayed shop --key 'order.*' --dry-run`,
	"delete policy":           `warren delete policy test-ttl`,
	"delete vhost":            `warren delete vhost test-run`,
	"delete user":             `warren delete user test-user`,
	"delete permission":       `warren delete permission test-user --vhost staging`,
	"delete topic-permission": `warren delete topic-permission test-user shop`,

	"trash list":    `warren trash list`,
	"trash peek":    `warren trash peek test-orders`,
	"trash restore": `warren trash restore test-orders --limit 100`,
	"trash delete":  `warren trash delete test-orders --all`,

	"cursors list":   `warren cursors list events`,
	"cursors reset":  `warren cursors reset events test-reader 90m`,
	"cursors delete": `warren cursors delete events test-reader`,

	"mqtt sessions list":   `warren mqtt sessions list meter`,
	"mqtt sessions show":   `warren mqtt sessions show meter7`,
	"mqtt sessions delete": `warren mqtt sessions delete test-meter`,
	"mqtt retained list":   `warren mqtt retained list sensors/`,
	"mqtt retained show":   `warren mqtt retained show sensors/kitchen`,
	"mqtt retained delete": `warren mqtt retained delete sensors/test`,

	"shovels list":    `warren shovels list`,
	"shovels set":     `warren shovels set archiver src-queue=inbox dest-queue=archive`,
	"shovels restart": `warren shovels restart archiver`,
	"shovels delete":  `warren shovels delete test-shovel`,

	"federation links":            `warren federation links --down`,
	"federation restart":          `warren federation restart "$LINK_ID"`,
	"federation upstreams list":   `warren federation upstreams list`,
	"federation upstreams set":    `warren federation upstreams set london --uri-file london.uri`,
	"federation upstreams delete": `warren federation upstreams delete test-upstream`,
	"federation sets list":        `warren federation sets list`,
	"federation sets set":         `warren federation sets set europe london paris`,
	"federation sets delete":      `warren federation sets delete test-set`,

	"definitions export": `warren definitions export definitions.json`,
	"definitions import": `warren definitions import definitions.json --dry-run`,
	"backup create":      `warren backup --to warren.backup`,
	"backup verify":      `warren backup verify warren.backup`,
	"archive list":       `warren archive list /mnt/archive`,
	"archive verify":     `warren archive verify /mnt/archive --identity-file archive.key`,
	"archive keygen":     `warren archive keygen archive.key`,

	"archive run": `# PUBLIC_KEY is the output of warren archive keygen.
warren archive run --to /mnt/archive --state-dir archiver \
  --encrypt-to "$PUBLIC_KEY"`,

	"restore": `# Load a backup into an empty cluster.
warren restore --from warren.backup

# Copy one queue, as it was at that time, from an archive to a new queue.
warren restore --from /mnt/archive --identity-file archive.key \
  --until 2027-01-31T14:05:00Z --queue orders --into orders-restored`,

	"migrate": `warren migrate --from https://admin@rabbit.example.com:15671 \
  --from-password-file rabbit.password --dry-run`,

	"recover": `warren recover --data-dir /var/lib/warren --dry-run

# Rehearse on a copy. Then start it with --no-links and without --join.
warren recover --data-dir copy-of-n1`,

	"links release":  `warren links release`,
	"convert-config": `warren convert-config /etc/rabbitmq/rabbitmq.conf`,

	"bench": `# Publish with confirms to a temporary cluster of three nodes.
warren bench --local 3 --workload w1`,

	"demo":       `warren demo --duration 20s --kills 2`,
	"chaos":      `warren chaos --duration 30s`,
	"completion": `warren completion bash`,
	"version":    `warren version`,
}
