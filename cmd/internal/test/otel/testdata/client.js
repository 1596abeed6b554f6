// node client.js publisher|consumer AMQP_URL OTLP_URL
//
// Only OpenTelemetry's instrumentation writes and reads the traceparent header.
const { context, propagation, trace } = require("@opentelemetry/api");
const { AsyncLocalStorageContextManager } = require("@opentelemetry/context-async-hooks");
const { W3CTraceContextPropagator } = require("@opentelemetry/core");
const { OTLPTraceExporter } = require("@opentelemetry/exporter-trace-otlp-proto");
const { registerInstrumentations } = require("@opentelemetry/instrumentation");
const { AmqplibInstrumentation } = require("@opentelemetry/instrumentation-amqplib");
const sdk = require("@opentelemetry/sdk-trace");
const assert = require("node:assert");

const [role, broker, url] = process.argv.slice(2);
const { NOT_RECORD, RECORD_AND_SAMPLED } = sdk.SamplingDecision;
let sample = true;
const provider = new sdk.TracerProvider({
  sampler: new sdk.ParentBasedSampler({
    root: { shouldSample: () => ({ decision: sample ? RECORD_AND_SAMPLED : NOT_RECORD }) },
  }),
  spanProcessors: [new sdk.BatchSpanProcessor({ exporter: new OTLPTraceExporter({ url }) })],
});
context.setGlobalContextManager(new AsyncLocalStorageContextManager());
propagation.setGlobalPropagator(new W3CTraceContextPropagator());
trace.setGlobalTracerProvider(provider);
registerInstrumentations({ instrumentations: [new AmqplibInstrumentation()] });
const amqp = require("amqplib"); // after the instrumentation, which patches it while it loads

async function publisher(channel) {
  await channel.assertExchange("shop", "topic");
  await channel.assertExchange("failed", "fanout");
  await channel.assertQueue("invoices", { deadLetterExchange: "failed" });
  await channel.assertQueue("dead");
  await channel.bindQueue("invoices", "shop", "order.*");
  await channel.bindQueue("dead", "failed", "");
  for (const messageId of ["unsampled", "good", "bad"]) {
    sample = messageId !== "unsampled";
    channel.publish("shop", "order.paid", Buffer.from("body"), { messageId, headers: { customer: 42 } });
    await channel.waitForConfirms();
  }
}

async function consumer(channel) {
  await channel.consume("invoices", (message) => {
    const { messageId, headers } = message.properties;
    assert.equal(parseInt(headers.traceparent.slice(-2), 16) & 1, messageId === "unsampled" ? 0 : 1);
    if (messageId === "bad") channel.reject(message, false);
    else channel.ack(message);
  });
  channel.ack(await new Promise((resolve) => channel.consume("dead", resolve)));
}

(async () => {
  const connection = await amqp.connect(broker);
  const channel = await connection.createConfirmChannel();
  await { publisher, consumer }[role](channel);
  await channel.close();
  await connection.close();
  await provider.shutdown();
})();
