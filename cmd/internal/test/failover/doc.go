// Package failover tests whole clusters of real warren processes on loopback addresses. The tests
// kill, pause, stop and wipe nodes, or send them bad input, while clients publish and consume. Others
// check TLS, with proxies that record all traffic.
//
// The package is skipped with -short, and TEST_FULL=1 adds repetitions. With -long the tests run at
// full size and also assert on speed, which needs an idle machine. The script figures.sh runs the
// backlog measurements. The test with the build tag clients needs pika and amqplib; .ci/failover
// provides them and runs it.
package failover
