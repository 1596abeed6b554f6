// Package mqtt tests third-party MQTT clients against real nodes on loopback. The tests need the build
// tag clients; .ci/mqtt installs what they use and runs them.
//
// WARREN_BINARY is the binary to test, MOSQUITTO that of Mosquitto's broker, and MQTT_JS the browser
// bundle of MQTT.js. CHROMIUM may name the browser's executable.
package mqtt
