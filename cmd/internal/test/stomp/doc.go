// Package stomp tests third-party STOMP clients, and AMQP over WebSocket, against real nodes on
// loopback. The tests need the build tag clients; .ci/stomp installs what they use and runs them.
//
// WARREN_BINARY is the binary to test, and BUNDLES lists the files of the browser's libraries,
// separated as in PATH. python3 must be able to import stomp.py.
package stomp
