// Package webservice asks a web service about logins and permissions, in the format of RabbitMQ's HTTP
// backend, and caches the answers.
//
// Each question has three results: nil, an error that matches [ErrDenied], or another error if the
// service has not decided. Errors are for the log. They contain no password, and of a URL only its host.
//
// An outage admits nothing new, and interrupts nothing that was allowed: a question that a connection has
// asked before gets its last answer from [Decisions].
package webservice
