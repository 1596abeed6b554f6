package rabbitadmin

const commonOptions = "config|c= node|N= hostname:host|hostname|H= port|P= base_uri|U= path_prefix= vhost|V= " +
	"username|user|u= password|pass|p= quiet|q help|h version "

// The paths of objects. {kind} is the first letter of destination_type.
const (
	queuePath          = "queues/{vhost}/{name}"
	exchangePath       = "exchanges/{vhost}/{name}"
	bindingsPath       = "bindings/{vhost}/e/{source}/{kind}/{destination}"
	permissionPath     = "permissions/{vhost}/{user}"
	parameterPath      = "parameters/{component}/{vhost}/{name}"
	policyPath         = "policies/{vhost}/{name}"
	operatorPolicyPath = "operator-policies/{vhost}/{name}"
	vhostLimitPath     = "vhost-limits/{vhost}/{name}"
	publishPath        = "exchanges/{vhost}/{exchange}/publish"
	getPath            = "queues/{vhost}/{queue}/get"

	// givenVhost is a segment that is left out unless the options name a vhost.
	givenVhost = "[vhost]"
)

const (
	durableFields = " [durable=true] [auto_delete=false] [arguments={}]"
	loginFields   = " [password=] [password_hash=] [hashing_algorithm=]"
	policyFields  = "name= pattern= definition= [priority=0] [apply-to|applies-to=]"
)

func version1() syntax {
	const columns = "[columns:" + columnsOperand + "]"
	return syntax{1, commonOptions + `ssl|s ssl_ca_cert_file= ssl_cert_file= ssl_key_file= ssl_insecure|k
		ssl_disable_hostname_verification request_timeout|t= format|f= sort|S= sort_reverse|R depth|d=`, []command{
		{"declare queue", "PUT " + queuePath, "name= [x-queue-type:queue_type=] [node=]" + durableFields, change},
		{"declare exchange", "PUT " + exchangePath, "name= type= [internal=false]" + durableFields, change},
		{"declare binding", "POST " + bindingsPath, "source= destination= [destination_type=queue] [routing_key=''] [arguments={}]", change},
		{"declare vhost", "PUT vhosts/{name}", "name= [tracing=] [default_queue_type=]", change},
		{"declare user", "PUT users/{name}", "name= tags=" + loginFields, declareUser},
		{"declare permission", "PUT " + permissionPath, "vhost= user= configure= write= read=", change},
		{"declare parameter", "PUT " + parameterPath, "component= name= value=", change},
		{"declare policy", "PUT " + policyPath, policyFields, change},
		{"declare operator_policy", "PUT " + operatorPolicyPath, policyFields, change},
		{"declare vhost_limit", "PUT " + vhostLimitPath, "vhost= name= value=", change},

		{"delete queue", "DELETE " + queuePath, "name=", change},
		{"delete exchange", "DELETE " + exchangePath, "name=", change},
		{"delete binding", "DELETE " + bindingsPath + "/{properties_key}", "source= destination_type= destination= [properties_key=~]", change},
		{"delete vhost", "DELETE vhosts/{name}", "name=", change},
		{"delete user", "DELETE users/{name}", "name=", change},
		{"delete permission", "DELETE " + permissionPath, "vhost= user=", change},
		{"delete parameter", "DELETE " + parameterPath, "component= name=", change},
		{"delete policy", "DELETE " + policyPath, "name=", change},
		{"delete operator_policy", "DELETE " + operatorPolicyPath, "name=", change},
		{"delete vhost_limit", "DELETE " + vhostLimitPath, "vhost= name=", change},
		{"purge queue", "DELETE " + queuePath + "/contents", "name=", change},
		{"close connection", "DELETE connections/{name}", "name=", change},

		{"list queues", "GET queues/" + givenVhost, columns, list("name,messages")},
		{"list exchanges", "GET exchanges/" + givenVhost, columns, list("name,type")},
		{"list bindings", "GET bindings/" + givenVhost, columns, list("source,destination,routing_key")},
		{"list consumers", "GET consumers/" + givenVhost, columns, list("")},
		{"list connections", "GET connections", columns, list("name,user,channels")},
		{"list channels", "GET channels", columns, list("name,user")},
		{"list vhosts", "GET vhosts", columns, list("name,messages")},
		{"list nodes", "GET nodes", columns, list("name,type,mem_used")},
		{"list users", "GET users", columns, list("")},
		{"list permissions", "GET permissions", columns, list("")},
		{"list parameters", "GET parameters", columns, list("")},
		{"list policies", "GET policies", columns, list("")},
		{"list operator_policies", "GET operator-policies", columns, list("")},
		{"list vhost_limits", "GET vhost-limits", columns, list("")},
		{"show overview", "GET overview", columns, list("rabbitmq_version,cluster_name,queue_totals.messages,object_totals.queues")},

		{"publish", "POST " + publishPath, "routing_key= [exchange=] [payload=] [payload_encoding=string] [properties={}]", publish},
		{"get", "POST " + getPath, "queue= [count=1] [ackmode=ack_requeue_true] [encoding=auto] [payload_file=]", get},
		{"export", "GET definitions/" + givenVhost, "file:" + fileOperand, exportDefinitions},
		{"import", "POST definitions/" + givenVhost, "file:" + fileOperand, importDefinitions},
	}}
}

func version2() syntax {
	const (
		columns = "[columns=]"
		named   = "name= [idempotently]"
		user    = "user:username|user|u= "
		binding = "source= destination_type= destination= routing_key= [arguments={}]"
		queues  = "name,vhost,type,durable,auto_delete,exclusive,arguments,node,state,leader,members,online,memory," +
			"consumers,consumer_utilisation,policy,message_bytes,messages,messages_unacknowledged"
		policies = "name,vhost,pattern,apply-to,priority,definition"
	)
	return syntax{2, commonOptions + `ssl:use_tls ssl_ca_cert_file:tls_ca_cert_file= ssl_cert_file:tls_cert_file=
		ssl_key_file:tls_key_file= ssl_insecure:insecure|k request_timeout:timeout= non_interactive table_style=`, []command{
		{"declare queue, queues declare", "PUT " + queuePath, "name= [x-queue-type:type=classic]" + durableFields, change},
		{"declare stream, streams declare", "PUT " + queuePath, "name= x-max-age:expiration= [x-max-length-bytes:max_length_bytes=] " +
			"[x-stream-max-segment-size-bytes:stream_max_segment_size_bytes=] [arguments={}]", declareStream},
		{"declare exchange, exchanges declare", "PUT " + exchangePath, "name= [type=direct]" + durableFields, change},
		{"declare binding, bindings declare, exchanges bind", "POST " + bindingsPath, binding, change},
		{"declare vhost, vhosts declare", "PUT vhosts/{name}", "name= [default_queue_type=] [description=] [tracing]", change},
		{"declare user, users declare", "PUT users/{name}", "name= [tags='']" + loginFields, declareUser},
		{"declare permissions, permissions declare", "PUT " + permissionPath, user + "configure= write= read=", change},
		{"declare parameter, parameters set, parameters declare", "PUT " + parameterPath, "component= name= value=", change},
		{"global_parameters set, global_parameters declare", "PUT global-parameters/{name}", "name= value=", change},
		{"declare policy, policies declare", "PUT " + policyPath, policyFields, change},
		{"declare operator_policy, operator_policies declare", "PUT " + operatorPolicyPath, policyFields, change},
		{"declare vhost_limit, vhost_limits declare", "PUT " + vhostLimitPath, "name= value=", change},
		{"declare user_limit, user_limits declare", "PUT user-limits/{user}/{name}", user + "name= value=", change},

		{"delete queue, queues delete, delete stream, streams delete", "DELETE " + queuePath, named, change},
		{"delete exchange, exchanges delete", "DELETE " + exchangePath, named, change},
		{"delete binding, bindings delete, exchanges unbind", "GET " + bindingsPath, binding + " [idempotently]", unbind},
		{"delete vhost, vhosts delete", "DELETE vhosts/{name}", named, change},
		{"delete user, users delete", "DELETE users/{name}", named, change},
		{"delete permissions, permissions delete", "DELETE " + permissionPath, user + "[idempotently]", change},
		{"delete parameter, parameters clear, parameters delete", "DELETE " + parameterPath, "component= " + named, change},
		{"global_parameters clear, global_parameters delete", "DELETE global-parameters/{name}", named, change},
		{"delete shovel, shovels delete", "DELETE parameters/shovel/{vhost}/{name}", named, change},
		{"delete policy, policies delete", "DELETE " + policyPath, named, change},
		{"delete operator_policy, operator_policies delete", "DELETE " + operatorPolicyPath, named, change},
		{"delete vhost_limit, vhost_limits delete", "DELETE " + vhostLimitPath, "name=", change},
		{"delete user_limit, user_limits delete", "DELETE user-limits/{user}/{name}", user + "name=", change},
		{"purge queue, queues purge", "DELETE " + queuePath + "/contents", "name=", change},
		{"close connection, connections close", "DELETE connections/{name}", named, change},
		{"close user_connections, connections close_of_user", "DELETE connections/username/{user}", user + "[idempotently]", change},

		{"list queues, queues list", "GET queues/{vhost}", columns, list(queues)},
		{"queues show, streams show", "GET " + queuePath, "name= " + columns, list(queues)},
		{"list exchanges, exchanges list", "GET exchanges/{vhost}", columns, list("name,vhost,type,durable,auto_delete,arguments")},
		{"list bindings, bindings list", "GET bindings", columns, list("vhost,source,destination,destination_type,routing_key,arguments")},
		{"list consumers", "GET consumers", columns, list("consumer_tag,active,prefetch_count,queue.name,queue.vhost")},
		{"list connections, connections list", "GET connections", columns, list("name,node,state,protocol,user")},
		{"list channels, channels list", "GET channels", columns, list("number,name,vhost,state,consumer_count")},
		{"list vhosts, vhosts list", "GET vhosts", columns, list("name,tags,description,default_queue_type")},
		{"list nodes, nodes list", "GET nodes", columns, list("name,uptime,mem_limit,mem_alarm,disk_free_limit,disk_free_alarm")},
		{"list users, users list", "GET users", columns, list("name,tags")},
		{"list permissions, permissions list, users permissions", "GET permissions", columns, list("user,vhost,configure,read,write")},
		{"list parameters, parameters list_all", "GET parameters", columns, list("name,vhost,component,value")},
		{"global_parameters list", "GET global-parameters", columns, list("name,value")},
		{"list policies, policies list", "GET policies", columns, list(policies)},
		{"list operator_policies, operator_policies list", "GET operator-policies", columns, list(policies)},
		{"list vhost_limits, vhost_limits list", "GET vhost-limits/{vhost}", columns, list("vhost,value")},
		{"list user_limits, user_limits list", "GET user-limits", columns, list("user,value")},
		{"list feature_flags, feature_flags list", "GET feature-flags", columns, list("name,state")},
		{"show overview", "GET overview", columns, list("product_name,product_version,rabbitmq_version,cluster_name")},

		{"health_check local_alarms", "GET health/checks/local-alarms", "", check},
		{"health_check cluster_wide_alarms", "GET health/checks/alarms", "", check},
		{"health_check node_is_quorum_critical", "GET health/checks/node-is-quorum-critical", "", check},
		{"health_check port_listener", "GET health/checks/port-listener/{port}", "port=", check},
		{"health_check protocol_listener", "GET health/checks/protocol-listener/{protocol}", "protocol=", check},

		{"publish message", "POST " + publishPath, "[routing_key|k=''] [exchange|e=] [payload|m=test] [payload_file|f=] [properties|p={}]", publish},
		{"get messages", "POST " + getPath, "queue|q= [count|c=1] [ackmode:ack_mode|a=ack_requeue_false] [encoding=auto]", get},
		{"export definitions, definitions export", "GET definitions", "[file=-] [stdout]", exportDefinitions},
		{"definitions export_from_vhost", "GET definitions/{vhost}", "[file=-] [stdout]", exportDefinitions},
		{"import definitions, definitions import", "POST definitions", "[file=] [stdin]", importDefinitions},
		{"definitions import_into_vhost", "POST definitions/{vhost}", "[file=] [stdin]", importDefinitions},
	}}
}
