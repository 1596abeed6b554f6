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
package failover
