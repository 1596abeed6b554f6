package rabbitconf

import (
	"maps"
	"slices"
	"strings"
)

// checkVariables reports the variables that configure RabbitMQ, but not Warren.
func (t *translator) checkVariables() {
	for _, variable := range slices.Sorted(maps.Keys(t.site.env)) {
		e := entry{where: variable, value: t.site.env[variable]}
		switch name, ok := strings.CutPrefix(variable, variablePrefix); {
		case !ok || e.value == "":
		case matches("DEFAULT_*_FILE", name):
			t.refuse(e, "RabbitMQ no longer reads this variable; write default_user or default_pass = $(< FILE) in rabbitmq.conf")
		case matches("*SSL_*FILE *SSL_VERIFY *SSL_DEPTH *SSL_FAIL_IF_NO_PEER_CERT", name):
			t.refuse(e, "RabbitMQ no longer reads this variable; set ssl_options in rabbitmq.conf")
		case name == "VM_MEMORY_HIGH_WATERMARK":
			t.note(e, "RabbitMQ no longer reads this variable; set vm_memory_high_watermark in rabbitmq.conf")
		case matches("USERNAME PASSWORD", name) && !t.site.bitnami.mounted && t.entries["default_pass"].key == "":
			t.note(e, "creates no user; set RABBITMQ_DEFAULT_USER and RABBITMQ_DEFAULT_PASS")
		}
	}
}
