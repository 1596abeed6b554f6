package rabbitctl

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// listing is a command that prints the objects of a route.
type listing struct {
	path string // may contain {vhost} or {0}
	// columns are the default ones. NAME=FIELD takes a column from another field.
	columns string
	others  string       // further columns that arguments can select; one that Warren lacks stays empty
	adapt   func(object) // may be nil
	// streamed marks the lists that RabbitMQ collects from processes. Without rows, they print no empty
	// line, and an unknown vhost is no error.
	streamed bool
}

// asText makes a field that holds JSON a string, as RabbitMQ prints it.
func asText(key string) func(object) {
	return func(o object) { o[key] = encode(string(readable(o[key]))) }
}

// pid stands for the Erlang process of a connection or channel. It has no spaces, so that scripts can
// pass it to close_connection.
func pid(name string) json.RawMessage { return encode("<" + url.QueryEscape(name) + ">") }

func listCommands() []command {
	const policy = "vhost name pattern apply-to definition priority"
	list := func(usage, banner string, l listing) command { return command{usage, banner, readyNode, l.run} }
	return []command{
		list("list_users", "Listing users ...", listing{path: "users", columns: "user=name tags"}),
		list("list_vhosts [COLUMN...]", "Listing vhosts ...", listing{path: "vhosts", columns: "name",
			others: "tracing description tags default_queue_type cluster_state protected_from_deletion metadata"}),
		list("list_permissions", `Listing permissions for vhost "{vhost}" ...`,
			listing{path: "vhosts/{vhost}/permissions", columns: "user configure write read"}),
		list("list_user_permissions USER", `Listing permissions for user "{0}" ...`,
			listing{path: "users/{0}/permissions", columns: "vhost configure write read"}),
		list("list_topic_permissions", `Listing topic permissions for vhost "{vhost}" ...`,
			listing{path: "vhosts/{vhost}/topic-permissions", columns: "user exchange write read"}),
		{"list_user_topic_permissions USER", `Listing topic permissions for user "{0}" ...`, readyNode, func(c *call) error {
			if !c.has("table-headers") { // as in RabbitMQ
				c.flags["no-table-headers"] = ""
			}
			return listing{path: "users/{0}/topic-permissions", columns: "vhost exchange write read"}.run(c)
		}},
		list("list_policies", `Listing policies for vhost "{vhost}" ...`,
			listing{path: "policies/{vhost}", columns: policy, adapt: asText("definition")}),
		list("list_operator_policies", `Listing operator policy overrides for vhost "{vhost}" ...`,
			listing{path: "operator-policies/{vhost}", columns: policy, adapt: asText("definition")}),
		{"list_parameters", `Listing runtime parameters for vhost "{vhost}" ...`, readyNode, inVhost(exitUnavailable, func(c *call) error {
			rows, err := get[[]object](c, "parameters")
			rows = slices.DeleteFunc(rows, func(o object) bool { return o.text("vhost") != c.vhost() })
			return listing{columns: "component name value", adapt: asText("value")}.print(c, rows, err)
		})},
		list("list_global_parameters", "Listing global runtime parameters ...",
			listing{path: "global-parameters", columns: "name value", adapt: asText("value")}),
		list("list_feature_flags [COLUMN...]", "Listing feature flags ...",
			listing{path: "feature-flags", columns: "name state", others: "stability provided_by desc doc_url"}),
		list("list_queues [COLUMN...] [--online] [--local]", "Timeout: {timeout} seconds ...\nListing queues for vhost {vhost} ...", listing{
			path: "queues/{vhost}", streamed: true, columns: "name messages", others: `durable auto_delete arguments policy operator_policy
			effective_policy_definition pid=node owner_pid exclusive exclusive_consumer_pid exclusive_consumer_tag messages_ready
			messages_unacknowledged messages_ready_ram messages_unacknowledged_ram messages_ram messages_persistent message_bytes
			message_bytes_ready message_bytes_unacknowledged message_bytes_ram message_bytes_persistent head_message_timestamp
			disk_reads disk_writes consumers consumer_utilisation consumer_capacity memory state type leader members online
			slave_pids synchronised_slave_pids mirror_pids synchronised_mirror_pids messages_scheduled`}),
		{"list_unresponsive_queues [COLUMN...] [--local] [--queue-timeout=SECONDS]", "Listing unresponsive queues for vhost {vhost} ...",
			readyNode, func(c *call) error {
				c.printRows(nil, nil) // queues have no processes, so all respond if the node does
				return nil
			}},
		list("shovel_status", "Shovel status on node {node}", listing{path: "shovels", streamed: true, columns: `name vhost type state
			source=src_uri source_queue=src_queue destination=dest_uri destination_queue=dest_queue termination_reason=reason
			last_changed=timestamp`}),
		list("list_exchanges [COLUMN...]", "Listing exchanges for vhost {vhost} ...",
			listing{path: "exchanges/{vhost}", streamed: true, columns: "name type", others: "durable auto_delete internal arguments policy"}),
		list("list_bindings [COLUMN...]", "Listing bindings for vhost {vhost}...", listing{path: "bindings/{vhost}", streamed: true,
			columns: "source_name=source source_kind destination_name=destination destination_kind=destination_type routing_key arguments",
			others:  "vhost", adapt: func(o object) { o["source_kind"] = encode("exchange") }}),
		list("list_connections [COLUMN...]", "Listing connections ...", listing{path: "connections", streamed: true,
			columns: "user peer_host peer_port state", others: `pid name node port host ssl ssl_protocol ssl_key_exchange ssl_cipher ssl_hash
			peer_cert_subject peer_cert_issuer peer_cert_validity channels protocol auth_mechanism vhost timeout frame_max channel_max
			client_properties recv_oct recv_cnt send_oct send_cnt send_pend connected_at container_id`,
			adapt: func(o object) { o["pid"] = pid(o.text("name")) }}),
		{"list_stomp_connections [COLUMN...]", "Listing STOMP connections ...", readyNode, func(c *call) error {
			rows, err := get[[]object](c, "connections")
			rows = slices.DeleteFunc(rows, func(o object) bool { return !strings.HasPrefix(o.text("protocol"), "STOMP ") })
			return listing{streamed: true, columns: "session_id conn_name=name", others: `connection connection_state=state channel
			version implicit_connect auth_login=user auth_mechanism peer_addr=peer_host host port peer_host peer_port protocol channels
			channel_max frame_max client_properties ssl ssl_protocol ssl_key_exchange ssl_cipher ssl_hash`, adapt: func(o object) {
				o["connection"], o["version"] = pid(o.text("name")), encode(strings.TrimPrefix(o.text("protocol"), "STOMP "))
			}}.print(c, rows, err)
		}},
		{"list_stream_connections [COLUMN...]", "Listing stream connections ...", readyNode, func(c *call) error {
			rows, err := get[[]object](c, "connections")
			rows = slices.DeleteFunc(rows, func(o object) bool { return o.text("protocol") != "stream" })
			return listing{streamed: true, columns: "node conn_name=name", others: `pid port host peer_port peer_host user vhost
			connection_state=state auth_mechanism heartbeat=timeout frame_max client_properties connected_at ssl ssl_protocol
			ssl_key_exchange ssl_cipher ssl_hash peer_cert_subject peer_cert_issuer peer_cert_validity`,
				adapt: func(o object) { o["pid"] = pid(o.text("name")) }}.print(c, rows, err)
		}},
		list("list_channels [COLUMN...]", "Listing channels ...", listing{path: "channels", streamed: true,
			columns: "pid user consumer_count messages_unacknowledged", others: `connection name number vhost state transactional confirm
			messages_uncommitted acks_uncommitted messages_unconfirmed prefetch_count global_prefetch_count`,
			adapt: func(o object) {
				o["pid"], o["connection"] = pid(o.text("name")), pid(o.child("connection_details").text("name"))
			}}),
		list("list_consumers [COLUMN...]", "Listing consumers in vhost {vhost} ...", listing{path: "consumers/{vhost}", streamed: true,
			columns: "queue_name channel_pid consumer_tag ack_required prefetch_count active arguments", others: "activity_status",
			adapt: func(o object) {
				o["queue_name"], o["channel_pid"] = o.child("queue")["name"], pid(o.child("channel_details").text("name"))
			}}),
	}
}

func (l listing) run(c *call) error {
	segments := strings.Split(l.path, "/")
	missing := noVhost(exitUnavailable, c.vhost())
	if i := slices.Index(segments, "{0}"); i >= 0 {
		segments[i], missing = c.args[0], fmt.Errorf(`{:no_such_user, "%s"}`, c.args[0])
	} else if i := slices.Index(segments, "{vhost}"); i >= 0 {
		segments[i] = c.vhost()
	}
	rows, err := get[[]object](c, segments...)
	if err = ifMissing(err, missing); err == missing && l.streamed {
		c.warn(err.Error())
		err = nil
	}
	return l.print(c, rows, err)
}

// print prints the rows, unless fetching them failed with err.
func (l listing) print(c *call, rows []object, err error) error {
	if err != nil {
		return err
	}
	var columns []string
	fields := map[string]string{}
	for column := range strings.FieldsSeq(l.columns + " " + l.others) {
		name, field, _ := strings.Cut(column, "=")
		columns, fields[name] = append(columns, name), cmp.Or(field, name)
	}
	chosen := strings.Fields(strings.ReplaceAll(strings.Join(c.args, " "), ",", " "))
	if l.others == "" || len(chosen) == 0 {
		chosen = columns[:len(strings.Fields(l.columns))]
	}
	for _, name := range chosen {
		if fields[name] == "" {
			return failure{exitUsage, "Info key(s) " + name + " are not supported; choose from " + strings.Join(columns, ", ")}
		}
	}
	for _, row := range rows {
		if l.adapt != nil {
			l.adapt(row)
		}
		for _, name := range chosen {
			row[name] = row[fields[name]]
		}
	}
	c.printRows(chosen, rows)
	if len(rows) == 0 && !l.streamed && !c.isJSON() {
		c.line("")
	}
	return nil
}
