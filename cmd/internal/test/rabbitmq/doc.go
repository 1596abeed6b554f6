// Package rabbitmq tests Warren with a real RabbitMQ server and with rabbitmqadmin. The tests need
// the build tag rabbitmq; .ci/rabbitmq installs what they use and runs them.
//
// WARREN_BINARY is the binary to test, and RABBITMQADMIN the Python script of that name. RABBITMQ_SCRIPTS
// may name the directory of rabbitmq-server. python3 must be able to import stomp.py.
package rabbitmq
