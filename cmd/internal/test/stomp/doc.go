// Package stomp tests third-party STOMP clients, and AMQP over WebSocket, against real nodes on
// loopback. The tests need the build tag clients; .ci/stomp installs what they use and runs them.
//
// Each client connects to a follower, and answers messages from an AMQP and an MQTT client before
// and after a leader kill, without reconnecting. stomp.py uses STOMP 1.0, 1.1 and 1.2, with
// non-ASCII text and binary bodies of up to 2 MiB. @stomp/stompjs, stompjs and
// @cloudamqp/amqp-client run in Chromium, as does the web page in docs/use/stomp.md.
//
// WARREN_BINARY is the binary to test, and BUNDLES lists the files of the browser's libraries,
// separated as in PATH. python3 must be able to import stomp.py.
package stomp
