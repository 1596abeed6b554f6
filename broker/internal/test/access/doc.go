// Package access tests permissions and tags as AMQP and native clients meet them, on three nodes in
// virtual time.
//
// The matrix sends every request (requests_test.go) as every kind of user (profiles_test.go). It
// checks the reply code, that a refused request changes nothing and that a permitted one has an
// effect. coverage_test.go fails if an AMQP method, a native frame type, a list kind or an opcode
// has no entry.
package access
