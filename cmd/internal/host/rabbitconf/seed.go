package rabbitconf

import (
	"encoding/json"
	"strings"

	"github.com/warrenmq/warren/fsm"
)

// firstStartKeys describe objects for which warren serve has no flags.
const firstStartKeys = "default_vhost default_user_tags.* default_permissions.configure default_permissions.write " +
	"default_permissions.read cluster_name"

const guest = "guest"

// defaultUser translates the user and the virtual host that RabbitMQ creates at its first start.
func (t *translator) defaultUser() {
	for _, e := range t.all("default_user default_pass default_vhost") {
		if e.value == "" {
			t.refuse(e, "must not be empty")
		}
	}
	user, password := t.text("default_user", guest), t.text("default_pass", guest)
	if t.target == RabbitMQServer {
		t.seed(user, password)
		return
	}
	if !holdsWarren(t.site.DataDir()) {
		t.set("mqtt-dots", "separator", entry{})
		t.note(entry{key: "mqtt-dots"}, "is as in RabbitMQ; remove it if the data comes from Warren, which records its own choice")
	}
	if user != guest {
		t.set("default-user", user, t.entries["default_user"])
	}
	if password != guest {
		t.Secrets["default-password-file"] = password
		if _, loads := t.Settings["load-definitions"]; loads {
			t.note(t.entries["default_pass"], "unlike RabbitMQ, warren serve has the administrator "+user+" besides the definitions' users")
		}
	} else if definitions, loads := t.Settings["load-definitions"]; loads {
		t.Secrets["default-password-file"] = ""
		t.note(entry{where: definitions.Origin}, "unlike RabbitMQ, warren serve has a default administrator "+
			"besides the definitions' users; choose a password for it")
	} else if user != guest { // warren serve assumes no password for a renamed user
		t.Secrets["default-password-file"] = password
	}
	for _, e := range t.all(firstStartKeys) {
		switch {
		case !matches("default_permissions.* default_user_tags.*", e.key):
			t.note(e, "has no flag; put it in the file for load-definitions")
		case e.value != ".*" && (e.key != "default_user_tags.administrator" || !t.isTrue(e.key)):
			t.refuse(e, "Warren's default user is an administrator with full access; create this user with load-definitions")
		}
	}
}

func (t *translator) seed(user, password string) {
	type object = map[string]string
	type parameter struct {
		Name  string          `json:"name"`
		Value json.RawMessage `json:"value"`
	}
	var document struct {
		Parameters  []parameter `json:"global_parameters"`
		Users       []object    `json:"users"`
		Vhosts      []object    `json:"vhosts"`
		Permissions []object    `json:"permissions,omitempty"`
	}
	document.Users, document.Parameters = []object{}, []parameter{{fsm.RabbitMQDefaultsParameter, []byte("true")},
		{fsm.DeliveryLimitParameter, []byte("20")}}
	if e, ok := t.entries["cluster_name"]; ok {
		name, _ := json.Marshal(e.value) // strings cannot fail
		document.Parameters = append(document.Parameters, parameter{e.key, name})
	}
	vhost := t.text("default_vhost", "/")
	document.Vhosts = []object{{"name": vhost, "delay_header": "delayed-exchanges"}}
	var tags []string
	given := t.all("default_user_tags.*")
	for _, e := range given {
		if t.isTrue(e.key) {
			tags = append(tags, strings.TrimPrefix(e.key, "default_user_tags."))
		}
	}
	if given == nil {
		tags = []string{"administrator"}
	}
	// RabbitMQ creates no user if it loads definitions, so the well-known password must not work then.
	_, loads := t.Settings["load-definitions"]
	loads = loads || t.site.env["WARREN_LOAD_DEFINITIONS"] != ""
	if loads && password != guest {
		t.note(t.entries["default_pass"], "unlike RabbitMQ, a new node creates the user "+user+" although it loads definitions; "+
			"if that user must not log in, delete it and remove this setting")
	}
	if password != guest || !loads {
		permission := object{"user": user, "vhost": vhost}
		for _, kind := range []string{"configure", "write", "read"} {
			permission[kind] = t.text("default_permissions."+kind, ".*")
		}
		document.Users = []object{{"name": user, "password": password, "tags": strings.Join(tags, ",")}}
		document.Permissions = []object{permission}
	} else if e, ok := t.entries["default_user"]; ok {
		t.note(e, "is not created with the password guest, because definitions are loaded")
	}
	text, _ := json.Marshal(document) // strings cannot fail
	t.Seed = string(text)
}
