// Publishes each line of its input to a stream, and reads that stream. It prints "confirmed LINE" and
// "received LINE". It recovers only as the client's README prescribes, by restarting the client.
//
//   node reconnect.mjs HOST PORT STREAM
import { createInterface } from 'node:readline'
import { connect, Offset } from 'rabbitmq-stream-js-client'

const [hostname, port, stream] = process.argv.slice(2)
const client = await connect({
  hostname, port: Number(port), username: 'guest', password: 'guest', vhost: '/',
  listeners: { connection_closed: () => void client.restart().catch((error) => console.error('the restart failed:', error)) },
})
await client.declareConsumer({ stream, offset: Offset.first() }, (message) => console.log(`received ${message.content}`))
const publisher = await client.declarePublisher({ stream })
publisher.on('publish_confirm', (error, ids) => error || ids.forEach((id) => console.log(`confirmed ${id}`)))

for await (const line of createInterface({ input: process.stdin })) {
  // The client would queue the message, and keep a CPU busy until it has reconnected.
  if (publisher.getConnectionInfo().ready) await publisher.basicSend(BigInt(line), Buffer.from(line))
}
process.exit()
