// Tests with stompjs.

// stomp connects, and returns the client with inboxes for its ERROR frames and its closes.
async function stomp(options = {}) {
  const connected = inbox(), errors = inbox(), closes = inbox();
  const client = new StompJs.Client({
    brokerURL: urlOf('stomp'), reconnectDelay: 0, onConnect: connected, onStompError: errors, onWebSocketClose: closes, ...options,
  });
  client.activate();
  if (!options.refused) await connected.next();
  return Object.assign(client, { errors, closes });
}

let receipts = 0;

// confirmed calls send with a receipt header, and waits for the receipt.
const confirmed = (client, send) => new Promise((resolve) => {
  const receipt = `r${receipts++}`;
  client.watchForReceipt(receipt, resolve);
  send({ receipt });
});

async function subscribed(client, destination, headers = {}) {
  const messages = inbox();
  await confirmed(client, (receipt) => client.subscribe(destination, messages, { ...headers, ...receipt }));
  return messages;
}

for (const version of ['1.0', '1.1', '1.2']) {
  test(`STOMP ${version}: text, nack and ack`, async () => {
    const client = await stomp({ stompVersions: new StompJs.Versions([version]) });
    equal([client.connectedVersion, client.webSocket.protocol], [version, `v${version.replace('.', '')}.stomp`]);
    const destination = `/topic/chat/${version}`;
    const at = version === '1.1' ? 'noon' : '12:30'; // stompjs does not undo the escapes of 1.1
    const messages = await subscribed(client, destination, { ack: 'client-individual' });
    client.publish({ destination, body: 'grüße 🐇', headers: { at } });
    (await messages.next()).nack();
    const m = await messages.next();
    equal([m.body, m.headers.at, m.headers.destination, m.headers.redelivered], ['grüße 🐇', at, destination, 'true']);
    await confirmed(client, (receipt) => m.ack(receipt));
    await client.deactivate();
    equal((await client.closes.next()).wasClean, true);
  });
}

for (const [name, options] of Object.entries({ whole: {}, split: { splitLargeFrames: true }, binary: { forceBinaryWSFrames: true } })) {
  test(`STOMP: large text and binary bodies, ${name}`, async () => {
    const client = await stomp(options), destination = `/queue/large-${name}`;
    const messages = await subscribed(client, destination), text = 'x'.repeat(300000), bytes = allBytes(3000000);
    client.publish({ destination, body: text, skipContentLengthHeader: true });
    client.publish({ destination, binaryBody: bytes });
    equal((await messages.next()).body, text);
    sameBytes((await messages.next()).binaryBody, bytes);
    await client.deactivate();
  });
}

test('STOMP: a request with a temporary queue, in a transaction', async () => {
  const replies = inbox(), server = await stomp(), client = await stomp({ onUnhandledMessage: replies });
  const requests = await subscribed(server, '/queue/rpc'), tx = client.begin();
  client.publish({ destination: '/queue/rpc', body: 'ping', headers: { 'reply-to': '/temp-queue/me', transaction: tx.id } });
  tx.commit();
  server.publish({ destination: (await requests.next()).headers['reply-to'], body: 'pong' });
  const reply = await replies.next();
  equal([reply.body, reply.headers.subscription], ['pong', '/temp-queue/me']);
  await Promise.all([client.deactivate(), server.deactivate()]);
});

test('STOMP: heartbeats keep an idle connection', async () => {
  const beats = inbox(), client = await stomp({ heartbeatIncoming: 1000, heartbeatOutgoing: 1000, onHeartbeatReceived: beats });
  for (let i = 0; i < 5; i++) await beats.next();
  await subscribed(client, '/topic/still');
  await client.deactivate();
});

test('STOMP: the ERROR of a refused login precedes a clean close', async () => {
  const client = await stomp({ connectHeaders: { login: 'guest', passcode: 'wrong' }, refused: true });
  equal((await client.errors.next()).headers.message, 'Bad CONNECT');
  equal((await client.closes.next()).wasClean, true);
});

test('STOMP: the ERROR for an oversized frame arrives', async () => {
  const client = await stomp();
  client.publish({ destination: '/topic/huge', binaryBody: allBytes(6000000) });
  equal((await client.errors.next()).headers.message, 'Frame too large');
  await client.closes.next();
});
