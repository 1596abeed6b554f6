package rabbitconf

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
)

func TestBitnamiVolumeSelectsDataAndLogin(t *testing.T) {
	const login, volume = "USERNAME=app PASSWORD=secret", "/bitnami/rabbitmq/mnesia"
	for name, c := range map[string]struct {
		mount, variables, conf, file, want string
	}{
		"volume":                {volume, login, "", "", "app:secret in " + volume + "/warren"},
		"outer volume":          {"/bitnami", "", "", "", "user:bitnami in " + volume + "/warren"},
		"node's volume":         {volume + "/r@h", login, "", "", "app:secret in " + volume + "/r@h/warren"},
		"another product":       {"/bitnami/redis", login, "", "", ": in /home/warren"},
		"only settings":         {"/bitnami/rabbitmq/conf", login, "", "", "app:secret in /home/warren"},
		"existing data":         {volume, login, "", "home/warren/identity", "app:secret in /home/warren"},
		"RabbitMQ's data":       {volume, login, "", volume + "/r@h/schema.DAT", volume + "/r@h holds RabbitMQ's data"},
		"RabbitMQ's variables":  {volume, "DEFAULT_USER=a DEFAULT_PASS=b", "", "", "a:b in"},
		"password file":         {volume, "PASSWORD_FILE=DIR/p", "", "p", "user:content in"},
		"missing password file": {volume, "PASSWORD_FILE=DIR/p", "", "", "RABBITMQ_PASSWORD_FILE: "},
		"definitions":           {volume, "", "load_definitions = d", "", ": in"},
		"local guest":           {volume, "", "loopback_users.guest = true", "", ": in"},
	} {
		dir := files{"rabbitmq.conf": "loopback_users.guest = false\n" + c.conf, cmp.Or(c.file, "unused"): "content\n"}.write(t)
		var env []string
		for pair := range strings.FieldsSeq(c.variables) {
			env = append(env, variablePrefix+strings.Replace(pair, "DIR", dir, 1))
		}
		site, err := locate(env, dir)
		must(t, err)
		site.home, site.bitnami = dir+"/home", findBitnami(dir+"/bitnami", "1 0 0:1 / / rw\n2 1 0:2 /v "+dir+c.mount+" rw\n")
		config, err := site.ReadConfig()
		err = cmp.Or(err, site.CheckData())
		got := fmt.Sprint(err)
		if err == nil {
			got = config.entries["default_user"].value + ":" + config.entries["default_pass"].value + " in " + site.DataDir()
		}
		if got = strings.ReplaceAll(got, dir, ""); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
