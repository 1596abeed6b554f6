// Package amqp10 encodes and decodes AMQP 1.0: values, performatives, frames and message sections.
// It is exported for Warren's own use. Applications use client and broker/server.
//
// Values stay encoded, so they can be passed on byte for byte. [Split] validates one without
// allocating, and everything else assumes a valid [Value]. Results alias their input.
package amqp10
