// Package mqtt tests third-party MQTT clients against real nodes on loopback. The tests need the build
// tag clients; .ci/mqtt installs what they use and runs them.
//
// The clients cover the following:
//
//   - paho.mqtt.golang (3.1.1): every QoS, a session that resumes on another node, and WebSocket
//     with TLS.
//   - paho.golang (5): properties, a shared subscription, a will, and a leader kill.
//   - mosquitto_pub and mosquitto_sub: all three versions, retained messages, a client certificate,
//     a wrong password, the health check on $SYS/#, and a topic with a line feed.
//   - Mosquitto as a bridge: default settings, both directions without echoes, and RETAIN.
//   - MQTT.js in Chromium: 3.1.1 and 5 over WebSocket, and the refusal of another origin.
//
// The tests also compare Warren with Mosquitto. For each seed, three clients of random versions
// take the same 60 steps on both brokers: they connect, take over, subscribe, unsubscribe, publish,
// withhold acknowledgements, and leave with or without a will. After each step, every connected
// client reads up to a marker at QoS 0 and one at QoS 1. Session Present, the reason codes of
// filters, and the deliveries of each QoS must be equal, apart from the differences that
// differences_test.go names.
//
// WARREN_BINARY is the binary to test, MOSQUITTO that of Mosquitto's broker, and MQTT_JS the browser
// bundle of MQTT.js. CHROMIUM may name the browser's executable.
package mqtt
