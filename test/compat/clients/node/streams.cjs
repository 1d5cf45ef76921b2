// Uses streams as the README of rabbitmq-stream-js-client does, alone and together with amqplib.
const assert = require("node:assert/strict")
const { randomUUID } = require("node:crypto")
const { test } = require("node:test")
const { setTimeout: sleep } = require("node:timers/promises")
const amqp = require("amqplib")
const { connect, Offset } = require("rabbitmq-stream-js-client")

const GZIP = 1
const login = { hostname: "localhost", port: Number(process.env.STREAM_PORT), username: "guest", password: "guest", vhost: "/" }
const numbers = (from, to) => Array.from({ length: to - from }, (_, i) => String(from + i))
const bodies = (messages) => messages.map((m) => m.content.toString())

async function until(what, condition) {
  for (const deadline = Date.now() + 30000; !(await condition()); await sleep(10)) {
    assert.ok(Date.now() < deadline, `timeout: ${what}`)
  }
}

// withStream returns a client and a new stream.
async function withStream(t) {
  const client = await connect(login)
  const stream = randomUUID()
  t.after(() => client.close())
  await client.createStream({ stream, arguments: { "max-age": "1h", "max-length-bytes": 1e9 } })
  return { client, stream }
}

async function channel(t) {
  const connection = await amqp.connect(`amqp://127.0.0.1:${process.env.AMQP_PORT}`)
  t.after(() => connection.close())
  const ch = await connection.createConfirmChannel()
  await ch.prefetch(1000)
  return ch
}

// publisher returns a publisher whose method confirmed waits until that many confirms have come.
async function publisher(client, params, filter) {
  const p = await client.declarePublisher(params, filter)
  let count = 0
  p.on("publish_confirm", (err, ids) => (count += err ? 0 : ids.length))
  p.confirmed = async (n) => {
    await p.flush()
    await until(`${n} confirms`, () => count >= n)
  }
  return p
}

// read returns the first messages of a subscription.
async function read(client, params, count) {
  const got = []
  const consumer = await client.declareConsumer({ offset: Offset.first(), ...params }, (m) => got.push(m))
  await until(`${count} messages`, () => got.length >= count)
  await client.closeConsumer(consumer.extendedId)
  return got
}

async function readAMQP(ch, queue, count, args) {
  const got = []
  await ch.consume(queue, (m) => (got.push(m), ch.ack(m)), { arguments: { "x-stream-offset": "first", ...args } })
  await until(`${count} messages over AMQP`, () => got.length >= count)
  return got
}

test("every kind of offset", async (t) => {
  const { client, stream } = await withStream(t)
  const p = await publisher(client, { stream })
  let between
  for (const body of numbers(0, 4)) {
    if (body === "2") {
      const last = Date.now()
      await until("the clock advances", () => Date.now() > last)
      between = new Date()
    }
    await p.send(Buffer.from(body))
    await p.confirmed(Number(body) + 1)
  }
  assert.deepEqual((await read(client, { stream }, 4)).map((m) => m.offset), [0n, 1n, 2n, 3n])
  assert.deepEqual(bodies(await read(client, { stream, offset: Offset.last() }, 1)), ["3"])
  assert.deepEqual(bodies(await read(client, { stream, offset: Offset.offset(1n) }, 3)), numbers(1, 4))
  assert.deepEqual(bodies(await read(client, { stream, offset: Offset.timestamp(between) }, 2)), numbers(2, 4))
  const next = []
  await client.declareConsumer({ stream, offset: Offset.next() }, (m) => next.push(m))
  await p.send(Buffer.from("4"))
  await until("the next message", () => next.length > 0)
  assert.deepEqual(bodies(next), ["4"])
  assert.equal((await client.streamStatsRequest(stream)).committedChunkId, 4n)
})

test("deduplication", async (t) => {
  const { client, stream } = await withStream(t)
  const p = await publisher(client, { stream, publisherRef: "p" })
  for (const id of [5n, 5n, 3n, 6n]) await p.send(Buffer.from(String(id)), { publishingId: id })
  await p.confirmed(4)
  assert.equal(await p.getLastPublishingId(), 6n)
  await client.deletePublisher(p.extendedId)
  const again = await publisher(client, { stream, publisherRef: "p" })
  await again.send(Buffer.from("7"))
  assert.deepEqual(bodies(await read(client, { stream }, 3)), numbers(5, 8))
})

// This client reads only one sub-batch of a chunk, so each must have its own.
test("sub-batches, plain and compressed, for both protocols", async (t) => {
  const { client, stream } = await withStream(t)
  const p = await publisher(client, { stream })
  const batch = (i) => numbers(10 * i, 10 * i + 10).map((body) => ({ content: Buffer.from(body) }))
  await Promise.all(numbers(0, 20).map((_, i) => p.sendSubEntries(batch(i), i % 2 ? GZIP : 0)))
  assert.deepEqual(bodies(await read(client, { stream }, 200)), numbers(0, 200))
  const got = await readAMQP(await channel(t), stream, 185, { "x-stream-offset": 15 })
  assert.deepEqual(bodies(got), numbers(15, 200))
  assert.equal(got[0].properties.headers["x-stream-offset"], 15)
})

test("properties cross between the protocols", async (t) => {
  const { client, stream } = await withStream(t)
  const ch = await channel(t)
  ch.sendToQueue(stream, Buffer.from("a"), { messageId: "1", contentType: "text/plain", priority: 3, headers: { region: "eu", "x-trace": "t" } })
  await ch.waitForConfirms()
  const p = await publisher(client, { stream })
  await p.send(Buffer.from("b"), {
    messageProperties: { messageId: "2", correlationId: "c", replyTo: "r", creationTime: new Date(5000) },
    applicationProperties: { region: "us", count: 7 },
    messageAnnotations: { "x-trace": "u" },
  })
  const [a] = await read(client, { stream }, 2)
  assert.deepEqual([a.messageProperties, a.applicationProperties], [{ messageId: "1", contentType: "text/plain" }, { region: "eu" }])
  assert.deepEqual([a.messageHeader.priority, a.messageAnnotations["x-trace"], a.messageAnnotations["x-routing-key"]], [3, "t", stream])
  const { properties: b } = (await readAMQP(ch, stream, 2))[1]
  assert.deepEqual([b.messageId, b.correlationId, b.replyTo, b.timestamp], ["2", "c", "r", 5])
  assert.deepEqual(b.headers, { region: "us", count: 7, "x-trace": "u", "x-stream-offset": 1 })
})

test("filters, for both protocols", async (t) => {
  const { client, stream } = await withStream(t)
  const p = await publisher(client, { stream }, (m) => m.applicationProperties?.region)
  for (const [i, region] of ["eu", "us", undefined, "eu"].entries()) {
    await p.send(Buffer.from(String(i)), region && { applicationProperties: { region } })
    await p.confirmed(i + 1)
  }
  const filter = { values: ["eu"], postFilterFunc: () => true, matchUnfiltered: false }
  assert.deepEqual(bodies(await read(client, { stream, filter }, 2)), ["0", "3"])
  assert.deepEqual(bodies(await read(client, { stream, filter: { ...filter, matchUnfiltered: true } }, 3)), ["0", "2", "3"])
  assert.deepEqual(bodies(await readAMQP(await channel(t), stream, 2, { "x-stream-filter": "eu" })), ["0", "3"])
})

test("a single active consumer hands over at the stored offset, also to AMQP", async (t) => {
  const { client, stream } = await withStream(t)
  const p = await publisher(client, { stream })
  const send = async (body) => (await p.send(Buffer.from(body)), p.confirmed(Number(body) + 1))
  const got = [[], []]
  const consumerUpdateListener = async (reference) => Offset.offset((await client.queryOffset({ reference, stream })) + 1n)
  const consumers = []
  for (const list of got) {
    const params = { stream, offset: Offset.first(), singleActive: true, consumerRef: "g", consumerUpdateListener }
    consumers.push(await client.declareConsumer(params, (m) => list.push(m)))
  }
  for (const [i, consumer] of consumers.entries()) {
    await send(String(i))
    await until(`consumer ${i} is active`, () => got[i].length > 0)
    await consumer.storeOffset(got[i][0].offset)
    assert.equal(await consumer.queryOffset(), BigInt(i))
    await client.closeConsumer(consumer.extendedId)
  }
  assert.deepEqual(got.map(bodies), [["0"], ["1"]])
  await send("2")
  assert.deepEqual(bodies(await readAMQP(await channel(t), stream, 1, { "x-stream-group": "g" })), ["2"])
  await until("the acknowledgement is stored", async () => (await client.queryOffset({ reference: "g", stream })) === 2n)
})

test("a key of a super stream has one partition in both protocols", async (t) => {
  const { client } = await withStream(t)
  const superStream = randomUUID()
  await client.createSuperStream({ streamName: superStream })
  assert.deepEqual(await client.queryPartitions({ superStream }), numbers(0, 3).map((i) => `${superStream}-${i}`))
  const p = await client.declareSuperStreamPublisher({ superStream }, (content) => content.toString())
  const ch = await channel(t)
  const keys = numbers(0, 30).map((i) => `é${"k".repeat(i % 4)}${i}`)
  for (const key of keys) {
    await p.send(Buffer.from(key), {})
    ch.publish(superStream, "", Buffer.from(key), { headers: { "x-stream-partition-key": key } })
  }
  const got = []
  await client.declareSuperStreamConsumer({ superStream, consumerRef: "js" }, (m) => got.push(m))
  await until("all messages", () => got.length === 60)
  const places = (await readAMQP(ch, superStream, 60, { "x-stream-group": "amqp" })).map((m) => `${m.content} ${m.properties.headers["x-stream-partition"]}`)
  assert.equal(new Set(places).size, keys.length)
})

test("a super stream routes by binding key", async (t) => {
  const { client } = await withStream(t)
  const superStream = randomUUID()
  await client.createSuperStream({ streamName: superStream }, ["eu", "us"])
  const p = await client.declareSuperStreamPublisher({ superStream, routingStrategy: "key" }, (content) => content.toString())
  for (const key of ["eu", "us"]) await p.send(Buffer.from(key), {})
  assert.deepEqual(bodies(await read(client, { stream: `${superStream}-us` }, 1)), ["us"])
  await client.deleteSuperStream({ streamName: superStream })
  await assert.rejects(client.queryPartitions({ superStream }))
})

test("deleting a stream ends its publisher", async (t) => {
  const { client, stream } = await withStream(t)
  const p = await publisher(client, { stream })
  await client.deleteStream({ stream })
  await until("the publisher is closed", () => p.closed)
})
