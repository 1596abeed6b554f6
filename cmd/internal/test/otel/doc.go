// Package otel tests Warren's spans with OpenTelemetry's instrumentation of amqplib and the decoder
// of its collector. It is a separate module, so that Warren does not depend on that decoder.
//
// .ci/otel runs the test. WARREN_BINARY is the binary, and NODE_PATH must hold the packages in
// testdata/package.json.
package otel
