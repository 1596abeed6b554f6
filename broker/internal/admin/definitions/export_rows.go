package definitions

import (
	"encoding/json"

	"github.com/warrenmq/warren/fsm"
)

// Exported is an export. Its exported fields are the start of its JSON form; see WriteJSON.
type Exported struct {
	RabbitVersion   string `json:"rabbit_version"`
	RabbitMQVersion string `json:"rabbitmq_version"`
	ProductName     string `json:"product_name"`
	ProductVersion  string `json:"product_version"`

	*clusterRows   // only in a whole export
	*vhostSettings // only in the export of one vhost

	Parameters []parameterRow `json:"parameters"`
	Policies   []policyRow    `json:"policies"`

	vhosts []fsm.VhostDefinitions
	blank  fsm.Draft    // see queueTyper
	notes  []exportNote // complete once the rows are written
}

type clusterRows struct {
	Users            []userRow            `json:"users"`
	Vhosts           []vhostRow           `json:"vhosts"`
	Permissions      []permissionRow      `json:"permissions"`
	TopicPermissions []topicPermissionRow `json:"topic_permissions"`
	GlobalParameters []parameterRow       `json:"global_parameters"`
}

type userRow struct {
	Name      string           `json:"name"`
	Hash      string           `json:"password_hash"`
	Algorithm string           `json:"hashing_algorithm"`
	OwnHash   string           `json:"warren_password_hash,omitempty"`
	Tags      []string         `json:"tags"`
	Limits    map[string]int64 `json:"limits"`
	OwnLimits map[string]int64 `json:"warren_limits,omitempty"`
}

type vhostRow struct {
	Name string `json:"name"`
	*vhostSettings
}

// vhostSettings repeats the metadata at its top, because versions of RabbitMQ differ in where they
// look for it.
type vhostSettings struct {
	vhostMetadata
	Metadata    vhostMetadata    `json:"metadata"`
	Tracing     bool             `json:"tracing,omitempty"`
	DelayHeader string           `json:"delay_header"`
	TrashTime   *uint64          `json:"trash_ms,omitempty"`
	OwnLimits   map[string]int64 `json:"warren_limits,omitempty"`
}

type vhostMetadata struct {
	Description      string   `json:"description"`
	Tags             []string `json:"tags"`
	DefaultQueueType string   `json:"default_queue_type,omitempty"`
	Protected        bool     `json:"protected_from_deletion,omitempty"`
}

type permissionRow struct {
	User      string `json:"user"`
	Vhost     string `json:"vhost"`
	Configure string `json:"configure"`
	Write     string `json:"write"`
	Read      string `json:"read"`
}

type topicPermissionRow struct {
	User     string `json:"user"`
	Vhost    string `json:"vhost"`
	Exchange string `json:"exchange"`
	Write    string `json:"write"`
	Read     string `json:"read"`
}

type parameterRow struct {
	Vhost     string          `json:"vhost,omitempty"`
	Component string          `json:"component,omitempty"`
	Name      string          `json:"name"`
	Value     json.RawMessage `json:"value"`
}

type policyRow struct {
	Vhost string `json:"vhost,omitempty"`
	Name  string `json:"name"`
	policyRule
}

type policyRule struct {
	Pattern    string         `json:"pattern"`
	ApplyTo    string         `json:"apply-to"`
	Definition map[string]any `json:"definition"`
	Priority   int64          `json:"priority"`
}

type queueRow struct {
	Name       string         `json:"name"`
	Vhost      string         `json:"vhost,omitempty"`
	Type       string         `json:"type"`
	Durable    bool           `json:"durable"`
	AutoDelete bool           `json:"auto_delete"`
	Arguments  map[string]any `json:"arguments"`
	Untyped    bool           `json:"warren_untyped,omitempty"` // x-queue-type was added for RabbitMQ
}

type exchangeRow struct {
	Name       string         `json:"name"`
	Vhost      string         `json:"vhost,omitempty"`
	Type       string         `json:"type"`
	Durable    bool           `json:"durable"`
	AutoDelete bool           `json:"auto_delete"`
	Internal   bool           `json:"internal"`
	Arguments  map[string]any `json:"arguments"`
}

type bindingRow struct {
	Source          string         `json:"source"`
	Vhost           string         `json:"vhost,omitempty"`
	Destination     string         `json:"destination"`
	DestinationType string         `json:"destination_type"`
	Key             string         `json:"routing_key"`
	Arguments       map[string]any `json:"arguments"`
}
