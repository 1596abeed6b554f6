package rabbitconf

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
)

func tuningRules() []rule {
	const year = 365 * 24 * time.Hour
	return []rule{
		{"vm_memory_high_watermark.relative vm_memory_high_watermark.absolute total_memory_available_override_value", "`--memory`", nil},
		{"disk_free_limit.relative disk_free_limit.absolute", "`--min-disk-free`", nil},
		{"max_message_size", "`--max-message-size`, at most 128 MiB", func(t *translator, e entry) {
			t.setSize("max-message-size", t.size(e), 1<<10, 128<<20, e)
		}},
		duration("consumer_timeout", "consumer-timeout", time.Millisecond, 0, 100*year),
		duration("mqtt.max_session_expiry_interval_seconds", "mqtt-max-session-expiry", time.Second, time.Second, 100*year),
		duration("mqtt.subscription_ttl", "mqtt-max-session-expiry", time.Millisecond, time.Second, 100*year),
		{"log.console.level log.default.level", "`--log-level`", (*translator).logLevel},
		{"log.console.formatter", "`--log-format`", func(t *translator, e entry) {
			t.set("log-format", strings.TrimPrefix(t.choice(e.key, "plaintext", "json"), "plain"), e)
		}},
		ignored("log.* management.http_log_dir", "Warren has one log, which it writes to the console"),
		ignored("*connection_max *.max_connections", "the port accepts more connections; set max-connections on virtual hosts or users"),
		ignored("vhost_max cluster_*_limit runtime_parameters.*", "clients can create more objects; set limits on virtual hosts"),
		ignored("management.http.max_body_size", "the management API accepts larger requests, up to its own limits"),
		ignored("deprecated_features.*", "clients can always use transient queues and a global prefetch count"),
		ignored("queue_types.* exchange_types.*", "clients can declare every type that Warren has"),
		ignored("event_exchange.*", "events are published in the virtual host /, with headers as for AMQP 0-9-1"),
		ignored("shovel.topology.*", "a shovel declares its missing queues, unless it has src-predeclared or dest-predeclared"),
		ignored("product.* motd_file cluster_tags.* node_tags.*", "clients and monitors see Warren's name and version, and no tags"),
		ignored("stream.*", "Warren stores and replicates streams like other queues, and tunes their connections itself"),
		ignored("*tcp_listen_options* *num_acceptors.* *_timeout *.compress *.backlog *.max_keepalive reverse_dns_lookups "+
			"socket_writer.* web_mqtt.ws_* web_mqtt.cowboy_opts.* web_mqtt.use_file_handle_cache "+
			"web_stomp.ws_* web_stomp.cowboy_opts.* web_stomp.use_file_handle_cache", "Warren tunes its connections itself"),
		ignored("erlang.* hipe_compile net_ticktime distribution.* cluster_keepalive_interval *delegate_count default_worker_pool_size "+
			"background_gc_* sysmon_handler.* vm_memory_calculation_strategy vm_memory_high_watermark_paging_ratio "+
			"memory_monitor_interval mnesia_* vhost_restart_strategy", "Warren does not run on Erlang"),
		ignored("queue_* classic_queue.* quorum_queue.* raft.* aten.* mirroring_* mqtt.durable_queue_type mqtt.retained_message_store*",
			"Warren stores and replicates all queues in the same way"),
		ignored("collect_statistics* management_agent.* management.rates_mode management.sample_retention_policies.* "+
			"management.disable_stats management.enable_queue_totals management.db_cache_multiplier "+
			"prometheus.filter_*", "Warren always collects and reports the statistics of all queues"),
		ignored("*frame_max *_max_per_*", "Warren's own limits apply"),
		ignored("shovel.* federation.*", "Warren tunes its shovels and links itself"),
		ignored("management.require_auth_for_api_reference management.restrictions.quorum_* aws.* credentials_obfuscation.*",
			"Warren does not have the feature that this configures"),
		ignored("tracing.*", "Warren writes no trace files; follow messages with warren trace"),
	}
}

// duration converts a number of units, and keeps it within a range.
func duration(keys, name string, unit, least, most time.Duration) rule {
	return rule{keys, "`--" + name + "`", func(t *translator, e entry) {
		d := most
		if name == "consumer-timeout" && matches("undefined false", strings.ToLower(e.value)) {
			d = 0
		} else if !matches("infinity undefined", strings.ToLower(e.value)) {
			n := t.number(e)
			if d = max(least, time.Duration(min(n, uint64(most/unit)))*unit); uint64(d/unit) != n {
				t.note(e, fmt.Sprintf("changed to Warren's limit of %v", d))
			}
		}
		t.set(name, d.String(), e)
	}}
}

// size returns a value in bytes. As in RabbitMQ, and unlike in Warren's flags, K and M are powers of 1000.
func (t *translator) size(e entry) uint64 {
	n, ok := ParseSize(e.value)
	if !ok {
		t.refuse(e, "must be a size, such as 1048576, 500MB or 2GiB")
	}
	return n
}

func (t *translator) setSize(name string, bytes, least, most uint64, e entry) {
	limited := min(max(bytes, least), most)
	if limited != bytes {
		t.note(e, "changed to the limit of "+humanize.IBytes(limited))
	}
	if limited%(1<<20) == 0 {
		t.set(name, fmt.Sprint(limited>>20, "MiB"), e)
	} else {
		t.set(name, fmt.Sprint(limited), e)
	}
}

// watermarks translates the limits on memory and disk. An absolute one overrides a relative one.
func (t *translator) watermarks() {
	const leastMemory, largest = 64 << 20, 1 << 50
	total, mostMemory := t.memory, uint64(largest)
	if t.target == RabbitMQServer {
		mostMemory = cmp.Or(t.memory, largest)
	}
	if e, ok := t.entries["total_memory_available_override_value"]; ok {
		total = t.size(e)
		t.setSize("memory", total/10*6, leastMemory, mostMemory, e)
	}
	limit := func(key, name string, least, most uint64) {
		if e, ok := t.entries[key+".absolute"]; ok {
			t.setSize(name, t.size(e), least, most, e)
		} else if e, ok := t.entries[key+".relative"]; ok {
			share, err := strconv.ParseFloat(e.value, 64)
			if err != nil || share < 0 || math.IsNaN(share) {
				t.refuse(e, "must be a fraction of the memory, such as 0.6")
				return
			}
			t.setSize(name, uint64(min(share*float64(total), largest))&^(1<<20-1), least, most, e)
			if t.target == WarrenServe {
				t.note(e, "computed for a host with "+humanize.IBytes(total)+" of memory")
			}
		}
	}
	limit("vm_memory_high_watermark", "memory", leastMemory, mostMemory)
	limit("disk_free_limit", "min-disk-free", 0, largest)
}

func (t *translator) logLevel(e entry) {
	level := t.choice(e.key, "info", "debug", "notice", "warning", "error", "critical", "alert", "emergency", "none")
	if e == cmp.Or(t.entries["log.console.level"], e) {
		t.set("log-level", cmp.Or(map[string]string{"debug": "debug", "info": "info", "notice": "info", "warning": "warn"}[level], "error"), e)
	}
}
