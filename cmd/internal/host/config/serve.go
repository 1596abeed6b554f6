package config

//go:generate go test -run TestReferenceIsCurrent -update .

// Serve holds all settings of a node. Kong fills it in, Problems validates it, and Config converts
// it to a server configuration.
type Serve struct {
	File string `name:"config" env:"WARREN_CONFIG" placeholder:"FILE" group:"Node" help:"TOML or YAML settings file, keyed by flag name. Flags and environment variables override it."`

	NodeID  string `env:"WARREN_NODE_ID" placeholder:"NAME" group:"Node" help:"Stable node name, unique in the cluster. Defaults to the name stored in the data directory, or a generated one."`
	DataDir string `env:"WARREN_DATA_DIR" default:"./warren-data" group:"Node" help:"Directory for the node's persistent data. Created with mode 0700 if missing. Under systemd, the default is the unit's StateDirectory."`

	BootstrapExpect Count    `env:"WARREN_BOOTSTRAP_EXPECT" default:"1" group:"Cluster" help:"Number of nodes that form the initial cluster; 1 runs a single node. The cluster forms only once; keep the same value on restarts."`
	Join            []string `env:"WARREN_JOIN" sep:"," placeholder:"HOST[:PORT]" group:"Cluster" help:"Comma-separated hosts of the cluster's nodes, each with the port of its --gossip-addr if that is not 5690. The list may include this node, so all nodes can share it. A new cluster forms only once every listed node has answered and is empty."`
	Timing          string   `env:"WARREN_TIMING" values:"default,fast" default:"default" group:"Cluster" help:"How quickly an unresponsive leader is replaced: default (about 1 s) or fast (about 0.5 s, for hosts that are never overloaded). A crashed leader is replaced in milliseconds either way."`
	MaxFeatureLevel Level    `env:"WARREN_MAX_FEATURE_LEVEL" default:"auto" group:"Cluster" help:"Highest feature level that the cluster may reach. A new level turns on features that older releases cannot read, so set the current one before an upgrade that you may want to roll back. Setting it on one node is enough; it never lowers the level. With auto, the level rises once every node supports it."`

	Bind      string `env:"WARREN_BIND" placeholder:"HOST" group:"Addresses" help:"Host name or IP address on which all ports listen, in place of 127.0.0.1. A wildcard (0.0.0.0 or ::) needs --advertise in a cluster. A single node without --advertise opens only the ports for clients. A flag for one port, such as --amqp-addr, takes precedence."`
	Advertise string `env:"WARREN_ADVERTISE" placeholder:"HOST" group:"Addresses" help:"Host name or IP address that clients and other nodes dial, with the port of each listener. Defaults to --bind. A flag for one port, such as --advertise-amqp, takes precedence."`

	NativeAddr string `env:"WARREN_NATIVE_ADDR" default:"127.0.0.1:5670" group:"Addresses" help:"Listen address for the native protocol, used by the Go client and the command line."`
	AMQPAddr   string `name:"amqp-addr" env:"WARREN_AMQP_ADDR" default:"127.0.0.1:5672" group:"Addresses" help:"Listen address for AMQP 0-9-1 and 1.0, or none. Clients may connect to any node, and stay connected when the leader changes."`
	HTTPAddr   string `name:"http-addr" env:"WARREN_HTTP_ADDR" default:"127.0.0.1:15672" group:"Addresses" help:"Listen address for HTTP: health checks, metrics, cluster status and the management API. With none, the port stays closed."`
	RaftAddr   string `env:"WARREN_RAFT_ADDR" default:"127.0.0.1:5680" group:"Addresses" help:"Listen address for Raft, by which nodes replicate their data. A single node opens this port and that for gossip only if it has --join, --advertise or an address for one of them."`
	GossipAddr string `env:"WARREN_GOSSIP_ADDR" default:"127.0.0.1:5690" group:"Addresses" help:"Listen address (TCP and UDP) for gossip, by which nodes find each other and notice failures."`

	Listen []string `env:"WARREN_LISTEN" sep:"," placeholder:"PROTOCOL=HOST:PORT" group:"Addresses" help:"Comma-separated further listen addresses, such as amqp=[::1]:5672 or https=:15671. The protocols are amqp, mqtt, stomp, stream, http and metrics, and for ports that require TLS, amqps, mqtts, stomps, streams, https and metrics-tls. With the prefix web-, a port for MQTT or STOMP admits the pages of all origins unless --websocket-origins is set."`

	StrictIPv4         bool  `name:"strict-ipv4" env:"WARREN_STRICT_IPV4" group:"Addresses" help:"Make the ports for clients that listen on 0.0.0.0 accept only IPv4. Otherwise they accept IPv6 too."`
	AMQPMaxConnections Count `name:"amqp-max-connections" env:"WARREN_AMQP_MAX_CONNECTIONS" default:"0" group:"Clients" help:"Number of connections that each AMQP port of this node accepts, including those that have not logged in; 0 sets no such limit."`

	AdvertiseNative string `env:"WARREN_ADVERTISE_NATIVE" placeholder:"HOST:PORT" group:"Addresses" help:"Native address that clients and other nodes dial. In a cluster, a wildcard --native-addr (0.0.0.0 or [::]) needs this or --advertise."`
	AdvertiseAMQP   string `name:"advertise-amqp" env:"WARREN_ADVERTISE_AMQP" placeholder:"HOST:PORT" group:"Addresses" help:"AMQP address that clients and other nodes dial. In a cluster, a wildcard --amqp-addr needs this or --advertise."`
	AdvertiseHTTP   string `name:"advertise-http" env:"WARREN_ADVERTISE_HTTP" placeholder:"HOST:PORT" group:"Addresses" help:"HTTP address that clients and other nodes dial. In a cluster, a wildcard --http-addr needs this or --advertise."`
	AdvertiseRaft   string `env:"WARREN_ADVERTISE_RAFT" placeholder:"HOST:PORT" group:"Addresses" help:"Raft address that other nodes dial. A wildcard --raft-addr needs this or --advertise."`
	AdvertiseGossip string `env:"WARREN_ADVERTISE_GOSSIP" placeholder:"HOST:PORT" group:"Addresses" help:"Gossip address that other nodes dial. A wildcard --gossip-addr needs this or --advertise."`

	DefaultUser     string   `env:"WARREN_DEFAULT_USER" placeholder:"NAME" group:"Clients" help:"Name of the built-in administrator, which is guest at first. Another name needs a password. The cluster stores both."`
	DefaultPassword string   `env:"WARREN_DEFAULT_PASSWORD" binary:"" placeholder:"TEXT" group:"Clients" help:"Password of the default user, which is guest at first. A password that the cluster has never had replaces the stored one. Prefer --default-password-file or the environment, since every process on the host can read flags."`
	LoopbackUsers   []string `env:"WARREN_LOOPBACK_USERS" sep:"," default:"guest" placeholder:"NAME" group:"Clients" help:"Comma-separated users who may log in only from this host. Use none to allow remote logins for all users."`
	ConsumerTimeout Duration `env:"WARREN_CONSUMER_TIMEOUT" default:"0s" group:"Clients" help:"How long a delivery may stay unacknowledged before it is requeued and its consumer cancelled; 0s disables the timeout. x-consumer-timeout on a consumer or queue takes precedence."`

	WebSocketOrigins []string `name:"websocket-origins" env:"WARREN_WEBSOCKET_ORIGINS" sep:"," placeholder:"ORIGIN" group:"Clients" help:"Comma-separated origins of the web pages that may connect over WebSocket, such as https://app.example.com. With *, any page may, even to a loopback port. Client libraries that send no origin or that of the host they dial, and HTTPS pages of the same host and port, are always allowed."`

	Access    `embed:""`
	OAuth     `embed:""`
	LDAP      `embed:""`
	HTTPAuth  `embed:""`
	NodeTLS   `embed:""`
	ClientTLS `embed:""`

	AMQP        `embed:""`
	MQTT        `embed:""`
	STOMP       `embed:""`
	Stream      `embed:""`
	Defaults    `embed:""`
	Definitions `embed:""`
	Metrics     `embed:""`
	Tracing     `embed:""`
	Web         `embed:""`

	LogStore            string   `env:"WARREN_LOG_STORE" values:"segments,bolt" default:"segments" group:"Storage" help:"Raft log storage: segments (append-only files) or bolt (raft-boltdb, slower). A data directory keeps the format it was created with."`
	SegmentSize         Size     `env:"WARREN_SEGMENT_SIZE" default:"64MiB" group:"Storage" help:"Size of each Raft log segment file."`
	SnapshotLogBytes    Size     `env:"WARREN_SNAPSHOT_LOG_BYTES" default:"auto" group:"Storage" help:"Take a snapshot after the Raft log grows by this many bytes. auto is 64MiB, but waits up to 30 s and 512MiB for a burst of messages to be consumed, if memory and disk space allow."`
	LogRetentionBytes   Size     `env:"WARREN_LOG_RETENTION_BYTES" default:"auto" group:"Storage" help:"How much of the Raft log to keep behind the newest snapshot, for followers and other readers of the log. auto is the amount between two snapshots, for at most a day. The node keeps less if its disk is filling up. Needs --log-store segments."`
	SnapshotAge         Duration `env:"WARREN_SNAPSHOT_AGE" default:"1h" group:"Storage" help:"Maximum time between snapshots while the state is changing."`
	SnapshotRate        Size     `env:"WARREN_SNAPSHOT_RATE" default:"100MiB" group:"Storage" help:"Total bytes per second for sending snapshots to followers while serving clients. The minimum is 1MiB; 0 is unlimited."`
	CollectRecords      Count    `env:"WARREN_COLLECT_RECORDS" default:"2000" group:"Storage" help:"Rewrite a queue's message file to free disk space when it holds more than this many messages and fewer than half of them are still in the queue."`
	IndexMemoryMessages Count    `env:"WARREN_INDEX_MEMORY_MESSAGES" default:"1000000" group:"Storage" help:"Messages per queue, counted from the head, whose disk locations stay in memory (10 bytes each). Later messages are indexed on disk and use 1 byte of memory each."`
	DiskTimeout         Duration `env:"WARREN_DISK_TIMEOUT" default:"60s" group:"Storage" help:"Exit with status 74 if an operation on the Raft log takes longer than this. Whatever the value, a leader whose disk stalls for a second steps down if another node can lead."`
	Memory              Size     `env:"WARREN_MEMORY" default:"auto" group:"Storage" help:"Memory that the node may use. Message bodies that do not fit stay on disk. Near the limit, publishers are throttled, then blocked; consumers continue. A message can be at most a quarter of this size. From 4GiB to 64GiB, the limits on connections, MQTT sessions, retained messages and users grow in proportion. auto is 60% of the machine's or container's memory; a value above that memory is rejected."`
	MaxMessageSize      Size     `env:"WARREN_MAX_MESSAGE_SIZE" default:"128MiB" group:"Storage" help:"Largest body that this node accepts over AMQP, MQTT, STOMP, the stream protocol or HTTP, or from a shovel's remote source. At most 128MiB; --memory may allow less."`
	HugePages           Size     `env:"WARREN_HUGE_PAGES" default:"auto" group:"Storage" help:"Heap size to back with transparent huge pages, if the kernel's mode is madvise or always. Saves CPU, especially with large messages or in virtual machines, but increases resident memory. auto is a quarter of --memory, up to 1GiB, or none if --memory is below 256MiB; 0 disables huge pages."`
	MinDiskFree         Size     `env:"WARREN_MIN_DISK_FREE" default:"200MiB" group:"Storage" help:"Free space below which the disk counts as full; see --disk-quorum. An additional quarter of this size is preallocated in the file named reserve, for use if the disk fills up."`
	DiskQuorum          string   `env:"WARREN_DISK_QUORUM" values:"majority,all" default:"majority" group:"Storage" help:"How many nodes need --min-disk-free of free space for publishing to continue: majority (a full node falls behind and catches up later) or all. Consumers continue either way. Use the same value on every node."`

	LogLevel    string   `env:"WARREN_LOG_LEVEL" values:"debug,info,warn,error" default:"info" group:"Operation" help:"Minimum severity to log on standard error: debug, info, warn or error."`
	LogFormat   string   `env:"WARREN_LOG_FORMAT" values:"text,json" default:"text" group:"Operation" help:"Log format: text or json."`
	CloseWithin Duration `env:"WARREN_CLOSE_WITHIN" default:"10s" group:"Operation" help:"Time limit for a graceful shutdown on SIGTERM or SIGINT, which transfers leadership and notifies clients. A second signal exits immediately."`

	problems         []string // errors found while reading the settings file
	dataDirChosen    bool     // by a setting or by systemd
	diskTimeoutGiven bool     // an explicit value also sets the timeout for other files
	warnings         []string // messages about ignored input

	userGiven, passwordGiven bool // an empty --default-user or --default-password is an error

	nodePortsIfNeeded bool     // no setting gives Raft or gossip an address, except for --bind
	hostProblems      []string // errors in --bind and --advertise
	applied           bool     // AfterApply has run; Kong calls it once more for each struct that embeds Serve
}
