// Tests with MQTT.js.

// device connects, and returns the client with an inbox for its messages.
async function device(options) {
  const client = await mqtt.connectAsync(urlOf('mqtt'), { reconnectPeriod: 0, ...options }), messages = inbox();
  client.on('message', (topic, payload, packet) => messages(packet));
  return Object.assign(client, { messages });
}

for (const protocolVersion of [4, 5]) {
  test(`MQTT ${protocolVersion}: small and large messages`, async () => {
    const client = await device({ protocolVersion }), bytes = allBytes(1000000);
    await client.subscribeAsync(`echo/${protocolVersion}/+`, { qos: 1 });
    for (const qos of [0, 1]) {
      await client.publishAsync(`echo/${protocolVersion}/a`, 'grüße', { qos });
      const m = await client.messages.next();
      equal([m.topic, m.payload.toString(), m.qos], [`echo/${protocolVersion}/a`, 'grüße', qos]);
    }
    await client.publishAsync(`echo/${protocolVersion}/b`, bytes, { qos: 1 });
    sameBytes((await client.messages.next()).payload, bytes);
    await client.endAsync();
  });

  test(`MQTT ${protocolVersion}: closing the WebSocket sends the will`, async () => {
    const topic = `will/${protocolVersion}`, watcher = await device({ protocolVersion });
    await watcher.subscribeAsync(topic, { qos: 1 });
    (await device({ protocolVersion, will: { topic, payload: 'gone', qos: 1 } })).end(true);
    equal((await watcher.messages.next()).payload.toString(), 'gone');
    await watcher.endAsync();
  });
}

test('MQTT: a retained message', async () => {
  const client = await device({ protocolVersion: 5 });
  await client.publishAsync('kept/a', 'last', { qos: 1, retain: true });
  await client.subscribeAsync('kept/a', { qos: 1 });
  const m = await client.messages.next();
  equal([m.payload.toString(), m.retain], ['last', true]);
  await client.endAsync();
});

test('MQTT: the CONNACK of a refused login arrives', async () => {
  equal(await device({ protocolVersion: 5, username: 'guest', password: 'wrong' }).catch((e) => e.code), 0x86);
});

test('MQTT and STOMP reach each other', async () => {
  const sensor = await device({ protocolVersion: 5 }), page = await stomp();
  const readings = await subscribed(page, '/topic/room.*');
  await sensor.subscribeAsync('orders/#', { qos: 1 });
  await sensor.publishAsync('room/1', '21', { qos: 1, properties: { userProperties: { unit: 'C' } } });
  const reading = await readings.next();
  equal([reading.body, reading.headers.destination, reading.headers.unit], ['21', '/topic/room.1', 'C']);
  page.publish({ destination: '/topic/orders.heat', body: 'on' });
  const order = await sensor.messages.next();
  equal([order.topic, order.payload.toString()], ['orders/heat', 'on']);
  await Promise.all([sensor.endAsync(), page.deactivate()]);
});
