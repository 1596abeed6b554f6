package parameter

import (
	"cmp"
	"encoding/json"
)

// The global parameters that select the vhosts of MQTT clients. Each is a JSON object.
const (
	MQTTPortVhosts        = "mqtt_port_to_vhost_mapping"
	MQTTCertificateVhosts = "mqtt_default_vhosts"
)

// MappedVhost returns the vhost of the first key that such a parameter has, or "". An entry that is not
// a name is returned as JSON, so that its clients are refused instead of reaching the default vhost.
func MappedVhost(value string, keys []string) string {
	var vhosts map[string]json.RawMessage
	if value == "" || len(keys) == 0 || json.Unmarshal([]byte(value), &vhosts) != nil {
		return ""
	}
	for _, key := range keys {
		if entry, found := vhosts[key]; found {
			return cmp.Or(Text(string(entry)), string(entry))
		}
	}
	return ""
}
