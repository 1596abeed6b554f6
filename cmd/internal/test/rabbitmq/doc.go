// Package rabbitmq tests Warren with a real RabbitMQ server and with rabbitmqadmin. The tests need
// the build tag rabbitmq; .ci/rabbitmq installs what they use and runs them.
//
// WARREN_BINARY is the binary to test, and RABBITMQADMIN the Python script of that name. RABBITMQ_SCRIPTS
// may name the directory of rabbitmq-server. python3 must be able to import stomp.py.
//
// TestRollingRestart needs no RabbitMQ, but root, HAProxy, Ansible with community.rabbitmq, iproute2 and
// nftables. It drains and restarts three hosts under load: once with Debian's /etc/hosts, and once
// behind address translation that forwards only RabbitMQ's TCP ports.
package rabbitmq
