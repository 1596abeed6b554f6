// An amqplib client without reconnect logic. See README.md.
'use strict';

const assert = require('node:assert/strict');
const readline = require('node:readline');
const { setTimeout: sleep } = require('node:timers/promises');
const amqp = require('amqplib');

const [url, prefix] = process.argv.slice(2);
const replyTo = 'amq.rabbitmq.reply-to';
let running = true;

// An unhandled error event, such as the close of a channel, ends the process too.
function fail(problem) {
  console.error(problem);
  process.exit(1);
}

async function until(condition) {
  while (!condition()) await sleep(2);
}

// Messages numbered from 1, and the channel that consumes them.
class Sequence {
  sent = 0;
  received = 0;

  constructor(queue, channel) {
    this.queue = queue;
    this.channel = channel;
  }

  publish(channel, properties) {
    channel.sendToQueue(this.queue, Buffer.from(`${++this.sent}`), properties);
  }

  // Checks each delivery and passes it on. Prefetch 0 means no acknowledgements.
  async consume(prefetch, then = () => {}) {
    const receive = (message) => {
      if (!message) fail(`${this.queue}: consumer cancelled`);
      const want = ++this.received;
      const tag = message.fields.deliveryTag;
      if (`${message.content}` !== `${want}` || tag !== want) {
        fail(`${this.queue}: got message ${message.content} with tag ${tag}, want ${want}`);
      }
      then(message);
    };
    await this.channel.prefetch(prefetch);
    await this.channel.consume(this.queue, receive, { noAck: prefetch === 0 });
  }
}

async function declare(connection, name, flags) {
  const sequence = new Sequence(`${prefix}.${name}`, await connection.createChannel());
  await sequence.channel.assertQueue(sequence.queue, flags);
  return sequence;
}

async function publishWithConfirms(channel, messages) {
  let confirmed = 0;
  channel.on('nack', ({ deliveryTag }) => fail(`publish ${deliveryTag} was nacked`));
  channel.on('ack', ({ deliveryTag, multiple }) => {
    const last = multiple ? messages.sent : confirmed + 1;
    if (deliveryTag <= confirmed || deliveryTag > last) fail(`got confirm ${deliveryTag} after ${confirmed}`);
    confirmed = deliveryTag;
  });
  await messages.consume(10, (message) => messages.channel.ack(message));
  while (running) {
    messages.publish(channel, { persistent: true });
    await until(() => messages.sent - Math.min(confirmed, messages.received) < 50);
  }
  await until(() => confirmed === messages.sent);
}

// amqplib has no functions for transactions, so this uses its generic call. The number of a method
// is its class (90) and its index; the answer has the next number.
async function publishInTransactions(channel, messages) {
  const [select, commit, rollback] = [10, 20, 30].map((index) => (90 << 16) + index);
  const tx = (method) => channel.rpc(method, {}, method + 1);
  await tx(select);
  await messages.consume(0);
  while (running) {
    channel.sendToQueue(messages.queue, Buffer.from('rolled back'));
    await tx(rollback);
    for (let i = 0; i < 3; i++) messages.publish(channel);
    await tx(commit);
    await until(() => messages.sent - messages.received < 50);
  }
}

async function makeCalls(replies, requests) {
  await requests.consume(1, (request) => {
    requests.channel.sendToQueue(request.properties.replyTo, request.content);
    requests.channel.ack(request);
  });
  await replies.consume(0);
  while (running) {
    requests.publish(replies.channel, { replyTo });
    await until(() => replies.received === requests.sent);
  }
}

async function main() {
  const connection = await amqp.connect(url, { noDelay: true });
  connection.on('close', (why) => why && fail(`connection closed: ${why.message}`));
  const confirmed = await declare(connection, 'confirmed', { durable: true });
  const committed = await declare(connection, 'committed', { durable: false, exclusive: true });
  const requests = await declare(connection, 'requests', { durable: false, autoDelete: true });
  const held = await declare(connection, 'held', { durable: true });
  const replies = new Sequence(replyTo, await connection.createChannel());
  const sequences = [confirmed, committed, requests, held];
  const loops = Promise.all([
    publishWithConfirms(await connection.createConfirmChannel(), confirmed),
    publishInTransactions(await connection.createChannel(), committed),
    makeCalls(replies, requests),
  ]);
  let delivery;
  await held.consume(1, (message) => (delivery = message));
  const rival = await connection.createChannel();

  let checks = 0;
  for await (const _ of readline.createInterface({ input: process.stdin })) {
    if (checks++ % 3 === 0) {
      if (delivery) held.channel.ack(delivery);
      held.publish(held.channel);
    }
    const marks = [
      [confirmed, confirmed.sent + 1],
      [committed, committed.sent + 1],
      [replies, requests.sent + 1],
      [held, held.sent],
    ];
    await until(() => marks.every(([s, mark]) => s.received >= mark));
    assert.equal(await rival.get(held.queue), false, 'basic.get took the held delivery');
    console.log(`ok ${sequences.reduce((sum, s) => sum + s.received, 0)}`);
  }

  running = false;
  held.channel.ack(delivery);
  await loops;
  await until(() => sequences.every((s) => s.received === s.sent));
  for (const s of sequences) await s.channel.close(); // connection.close would overtake acknowledgements
  await connection.close();
}

main().catch(fail);
