// Package mqttcheck runs MQTT clients against a cluster under faults, and checks what they observe.
// The simulation and chaos runs share it. It is exported for Warren's own use. Applications use
// client and broker/server.
//
// Members have persistent sessions of version 3.1.1 or 5, and reconnect to the next node. They
// publish to each other, to a shared subscription and to retained topics. Half of them also end their
// connections at random. Visitors connect once, read the retained messages, and close their sockets.
// Every connection has a will. The checks are:
//
//   - An acknowledged message arrives, in order, and at QoS 2 exactly once.
//   - A member's session is present when it reconnects, and all its packet IDs are released.
//   - A new subscription gets each topic's latest retained message, and then every later one.
//   - A will arrives exactly once if its connection ends without DISCONNECT. None arrives while the
//     connection is served, after a DISCONNECT without faults, or if the session resumes in time.
//
// The caller judges the connections that the broker closed, and thereby the wills that this caused.
package mqttcheck
