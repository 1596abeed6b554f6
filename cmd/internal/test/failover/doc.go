// Package failover tests whole clusters of real warren processes on loopback addresses. The tests
// kill, pause, stop and wipe nodes, or send them bad input, while clients publish and consume. Others
// check TLS, with proxies that record all traffic.
//
// All tests but TestLeaderIsKilled need the build tag processes.
//
// The package is skipped with -short, and TEST_FULL=1 adds repetitions. With -long the tests run at
// full size and also assert on speed, which needs an idle machine. The script figures.sh runs the
// backlog measurements. The tests with the build tag clients need client libraries and frameworks;
// .ci/failover, .ci/workers and .ci/amqp10 provide these and run them.
//
// The upgrade tests, which .ci/upgrade runs, take a cluster under load from each release to this
// code, and back while the feature level is held. An offline and a connected MQTT session must get
// their backlog at every QoS, and new messages at the new level. Each scheduled job must arrive,
// none early, and competing policies must leave every queue's settings unchanged.
//
// TestAMQP10Libraries exchanges properties, headers and bodies of up to 3 MB between every pair
// among go-amqp, Qpid Proton and amqp091-go, over TLS. Both AMQP 1.0 clients drain their credit,
// log in with EXTERNAL, and keep their links through a leader kill. Proton also covers
// transactions, a dynamic reply queue, the outcome modified, heartbeats and a small window, and
// go-amqp covers WebSocket.
package failover
