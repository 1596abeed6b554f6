// Package rabbitconf reads the configuration of a RabbitMQ installation, and translates it into the
// settings of warren serve. The configuration consists of RABBITMQ_ variables, rabbitmq-env.conf,
// rabbitmq.conf, conf.d and enabled_plugins.
//
// A setting without an equivalent yields a [Note]. The note is fatal if the setting concerns logins,
// TLS or clustering, or is unknown. Errors and notes never quote a value, which may be a password.
package rabbitconf

//go:generate go test -run TestReferenceIsCurrent -update .
