package config

import "github.com/warrenmq/warren/broker/server"

// Defaults holds the logins and the vhosts of clients that name none.
type Defaults struct {
	AMQP10DefaultUser         string `name:"amqp10-default-user" env:"WARREN_AMQP10_DEFAULT_USER" placeholder:"NAME" group:"Clients" help:"User for AMQP 1.0 clients that use the mechanism ANONYMOUS, in place of guest."`
	AMQP10DefaultPasswordFile string `name:"amqp10-default-password-file" env:"WARREN_AMQP10_DEFAULT_PASSWORD_FILE" placeholder:"FILE" group:"Clients" help:"File that holds the password of --amqp10-default-user. It is read at startup."`
	AMQP10DefaultVhost        string `name:"amqp10-default-vhost" env:"WARREN_AMQP10_DEFAULT_VHOST" placeholder:"NAME" group:"Clients" help:"Virtual host for AMQP 1.0 clients that select none, in place of /."`

	MQTTDefaultUser         string `name:"mqtt-default-user" env:"WARREN_MQTT_DEFAULT_USER" placeholder:"NAME" group:"MQTT" help:"User for MQTT clients that send no credentials, in place of guest."`
	MQTTDefaultPasswordFile string `name:"mqtt-default-password-file" env:"WARREN_MQTT_DEFAULT_PASSWORD_FILE" placeholder:"FILE" group:"MQTT" help:"File that holds the password of --mqtt-default-user. It is read at startup."`
	MQTTDefaultVhost        string `name:"mqtt-default-vhost" env:"WARREN_MQTT_DEFAULT_VHOST" placeholder:"NAME" group:"MQTT" help:"Virtual host for MQTT clients that select none, in place of /."`

	STOMPDefaultUser         string `name:"stomp-default-user" env:"WARREN_STOMP_DEFAULT_USER" placeholder:"NAME" group:"Clients" help:"User for STOMP clients that send no login, in place of guest."`
	STOMPDefaultPasswordFile string `name:"stomp-default-password-file" env:"WARREN_STOMP_DEFAULT_PASSWORD_FILE" placeholder:"FILE" group:"Clients" help:"File that holds the password of --stomp-default-user. It is read at startup."`
	STOMPDefaultVhost        string `name:"stomp-default-vhost" env:"WARREN_STOMP_DEFAULT_VHOST" placeholder:"NAME" group:"Clients" help:"Virtual host for STOMP clients that select none, in place of /."`

	amqp10Password, mqttPassword, stompPassword string // the contents of the files, once checked
}

func (d *Defaults) checkDefaults(c *check) {
	read := func(flag, path string, password *string) {
		if path != "" && *password == "" { // a pipe can be read only once
			*password = c.passwordFile(flag, path)
		}
	}
	read("amqp10-default-password-file", d.AMQP10DefaultPasswordFile, &d.amqp10Password)
	read("mqtt-default-password-file", d.MQTTDefaultPasswordFile, &d.mqttPassword)
	read("stomp-default-password-file", d.STOMPDefaultPasswordFile, &d.stompPassword)
}

func (d *Defaults) applyDefaults(c *server.Config) {
	c.AMQP10Defaults = server.ClientDefaults{User: d.AMQP10DefaultUser, Password: d.amqp10Password, Vhost: d.AMQP10DefaultVhost}
	c.MQTT.Defaults = server.ClientDefaults{User: d.MQTTDefaultUser, Password: d.mqttPassword, Vhost: d.MQTTDefaultVhost}
	c.STOMP.Defaults = server.ClientDefaults{User: d.STOMPDefaultUser, Password: d.stompPassword, Vhost: d.STOMPDefaultVhost}
}
