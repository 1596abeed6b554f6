// Programs with rabbitmq-stream-js-client, for a broker on localhost:5552. They pass on RabbitMQ too.
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, Offset } from 'rabbitmq-stream-js-client'

const codecs = { none: 0, gzip: 1 } // the client has no others

async function dial(t, listeners) {
  const client = await connect({ hostname: 'localhost', port: 5552, username: 'guest', password: 'guest', vhost: '/', listeners })
  t.after(() => client.close())
  return client
}

async function newStream(t) {
  const client = await dial(t), stream = randomUUID()
  await client.createStream({ stream, arguments: { 'max-age': '1h', 'max-length-bytes': 1 << 30 } })
  return { client, stream }
}

// until ends with the test's timeout if the condition never holds.
async function until(t, condition) {
  while (!(await condition())) await sleep(10, null, { signal: t.signal })
}

const range = (from, to) => Array.from({ length: to - from }, (_, i) => String(from + i))
const bodies = (messages) => messages.map((m) => m.content.toString())

// publish sends each text, and waits for all confirms.
async function publish(t, publisher, texts, options = () => ({})) {
  const confirmed = new Set(), errors = []
  publisher.on('publish_confirm', (error, ids) => (error ? errors.push(error) : ids.forEach((id) => confirmed.add(id))))
  for (const text of texts) await publisher.send(Buffer.from(text), options(text))
  await until(t, () => confirmed.size + errors.length >= texts.length)
  assert.deepEqual(errors, [])
}

// subscribe returns a consumer, and an array that collects its messages.
async function subscribe(client, params) {
  const got = []
  const consumer = await client.declareConsumer({ offset: Offset.first(), ...params }, (message) => void got.push(message))
  return { consumer, got }
}

async function expect(t, got, texts) {
  await until(t, () => got.length >= texts.length)
  assert.deepEqual(bodies(got), texts)
}

test('messages return in order, with their offsets', async (t) => {
  const { client, stream } = await newStream(t), texts = [...range(0, 5000), 'x'.repeat(500_000)]
  await publish(t, await client.declarePublisher({ stream }), texts)
  const { got } = await subscribe(client, { stream })
  await expect(t, got, texts)
  assert.deepEqual(got.map((m) => String(m.offset)), range(0, texts.length))
})

test('properties and annotations return', async (t) => {
  const { client, stream } = await newStream(t)
  const sent = {
    messageProperties: { messageId: 'm1', correlationId: 'c1', contentType: 'text/plain', subject: 'é' },
    applicationProperties: { text: 'a', number: 7 },
    messageAnnotations: { 'x-note': 'b' },
  }
  await publish(t, await client.declarePublisher({ stream }), ['body'], () => sent)
  const { got } = await subscribe(client, { stream })
  await expect(t, got, ['body'])
  assert.partialDeepStrictEqual(got[0], sent)
})

for (const [name, codec] of Object.entries(codecs)) {
  test(`sub-batches with the codec ${name}`, async (t) => {
    const { client, stream } = await newStream(t), publisher = await client.declarePublisher({ stream })
    for (const from of [0, 100, 200]) {
      await publisher.sendSubEntries(range(from, from + 100).map((text) => ({ content: Buffer.from(text) })), codec)
    }
    await expect(t, (await subscribe(client, { stream })).got, range(0, 300))
  })
}

test('a named publisher is deduplicated across connections', async (t) => {
  const { client, stream } = await newStream(t), numbered = (text) => ({ publishingId: BigInt(text) })
  await publish(t, await client.declarePublisher({ stream, publisherRef: 'p' }), range(1, 101), numbered)
  const again = await (await dial(t)).declarePublisher({ stream, publisherRef: 'p' })
  assert.equal(await again.getLastPublishingId(), 100n)
  await publish(t, again, range(51, 151), numbered)
  assert.equal(await again.getLastPublishingId(), 150n)
  await expect(t, (await subscribe(client, { stream })).got, range(1, 151))
})

test('a consumer starts at an offset, a time, the last chunk or the next message', async (t) => {
  const { client, stream } = await newStream(t), publisher = await client.declarePublisher({ stream })
  await publish(t, publisher, range(0, 10))
  const between = Date.now() + 1100 // a chunk may span a second
  await until(t, () => Date.now() > between + 100)
  await publish(t, publisher, ['10'])
  const starts = [[Offset.offset(4n), 4], [Offset.timestamp(new Date(between)), 10], [Offset.last(), 10], [Offset.next(), 11]]
  const readers = []
  for (const [offset, first] of starts) readers.push({ first, ...(await subscribe(client, { stream, offset })) })
  await publish(t, publisher, ['11'])
  for (const { got, first } of readers) await expect(t, got, range(first, 12))
})

test('a stored offset returns, also a lower one', async (t) => {
  const { client, stream } = await newStream(t)
  await publish(t, await client.declarePublisher({ stream }), range(0, 10))
  const { consumer } = await subscribe(client, { stream, consumerRef: 'c' })
  await assert.rejects(consumer.queryOffset(), /code 19/)
  for (const offset of [7n, 3n]) {
    await consumer.storeOffset(offset)
    await until(t, async () => (await client.queryOffset({ stream, reference: 'c' }).catch(() => null)) === offset)
  }
})

for (const matchUnfiltered of [false, true]) {
  test(`a filter selects messages, with matchUnfiltered ${matchUnfiltered}`, async (t) => {
    const { client, stream } = await newStream(t)
    const valueOf = (message) => message.applicationProperties?.colour
    const coloured = await client.declarePublisher({ stream }, valueOf), plain = await (await dial(t)).declarePublisher({ stream })
    const colour = (name) => () => ({ applicationProperties: { colour: name } })
    // RabbitMQ filters whole chunks, so each value gets its own. The client filters nothing here.
    await publish(t, coloured, range(0, 10), colour('red'))
    await publish(t, coloured, range(10, 20), colour('green'))
    await publish(t, plain, range(20, 30))
    await publish(t, coloured, range(30, 40), colour('blue'))
    const { got } = await subscribe(client, { stream, filter: { values: ['red', 'blue'], matchUnfiltered, postFilterFunc: () => true } })
    await expect(t, got, [...range(0, 10), ...range(matchUnfiltered ? 20 : 30, 40)])
    assert.deepEqual(got.map((m) => String(m.offset)), bodies(got))
  })
}

test("a single active consumer's successor continues after the stored offset", async (t) => {
  const { client, stream } = await newStream(t), publisher = await client.declarePublisher({ stream })
  const group = { stream, consumerRef: 'group', singleActive: true }, leaving = await dial(t)
  const first = await subscribe(leaving, group)
  const second = await subscribe(await dial(t), {
    ...group,
    consumerUpdateListener: async (reference) => Offset.offset((await client.queryOffset({ stream, reference })) + 1n),
  })
  await publish(t, publisher, range(0, 10))
  await expect(t, first.got, range(0, 10))
  await first.consumer.storeOffset(9n)
  await until(t, async () => (await first.consumer.queryOffset().catch(() => null)) === 9n)
  assert.deepEqual(second.got, [])
  await leaving.closeConsumer(first.consumer.extendedId)
  await publish(t, publisher, range(10, 20))
  await expect(t, second.got, range(10, 20))
})

for (const routingStrategy of ['hash', 'key']) {
  test(`a super stream routes by ${routingStrategy}`, async (t) => {
    const client = await dial(t), superStream = randomUUID(), keys = ['0', '1', '2']
    await client.createSuperStream({ streamName: superStream }, keys)
    const partitions = keys.map((key) => `${superStream}-${key}`), got = new Map(partitions.map((name) => [name, []]))
    assert.deepEqual(await client.queryPartitions({ superStream }), partitions)
    assert.deepEqual(await client.routeQuery({ superStream, routingKey: '1' }), [partitions[1]])
    const reader = await dial(t)
    await reader.declareSuperStreamConsumer({ superStream }, (message, from) => void got.get(from.streamName).push(message))
    const keyOf = (text) => (routingStrategy === 'key' ? String(text % 3) : text)
    const publisher = await client.declareSuperStreamPublisher({ superStream, routingStrategy }, keyOf)
    for (const text of range(0, 300)) await publisher.send(Buffer.from(text), {})
    await until(t, () => [...got.values()].flat().length >= 300)
    const ascending = (texts) => texts.toSorted((a, b) => a - b), received = [...got.values()].map(bodies)
    assert.deepEqual(ascending(received.flat()), range(0, 300))
    for (const [i, texts] of received.entries()) {
      assert.notEqual(texts.length, 0)
      assert.deepEqual(texts, routingStrategy === 'key' ? range(0, 300).filter((text) => text % 3 === i) : ascending(texts))
    }
  })
}

test('deleting a super stream removes its partitions', async (t) => {
  const client = await dial(t), streamName = randomUUID()
  await client.createSuperStream({ streamName })
  await client.deleteSuperStream({ streamName })
  await assert.rejects(client.queryPartitions({ superStream: streamName }), /code 2\b/)
  await assert.rejects(client.deleteStream({ stream: `${streamName}-0` }), /code 2\b/)
})

test('deleting a stream closes its idle publisher', async (t) => {
  const { client, stream } = await newStream(t), publisher = await client.declarePublisher({ stream })
  await client.deleteStream({ stream })
  await until(t, () => publisher.closed)
})
