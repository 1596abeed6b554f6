// Package rabbitmq tests Warren with a real RabbitMQ server and with rabbitmqadmin. The tests need
// the build tag rabbitmq; .ci/rabbitmq installs what they use and runs them.
//
// The tests cover the following:
//
//   - Migration, shovels and federation, also with full destinations and cut connections. Queues
//     are federated in both directions, and exchanges in a ring that alternates between both
//     brokers.
//   - The migration of stomp.py's durable subscriptions.
//   - The exchange of definitions, rabbitmqadmin and the Nagios checks.
//   - The same rabbitmqctl commands and settings files with both brokers.
//   - The questions that both brokers ask one authentication service, and their decisions. The test
//     lists each known difference, and fails on any other.
//
// WARREN_BINARY is the binary to test, and RABBITMQADMIN the Python script of that name. RABBITMQ_SCRIPTS
// may name the directory of rabbitmq-server. python3 must be able to import stomp.py.
//
// TestRollingRestart needs no RabbitMQ, but root, HAProxy, Ansible with community.rabbitmq, iproute2 and
// nftables. It drains and restarts three hosts under load: once with Debian's /etc/hosts, and once
// behind address translation that forwards only RabbitMQ's TCP ports.
package rabbitmq
