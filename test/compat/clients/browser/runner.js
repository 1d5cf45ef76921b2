// A small test runner. browser.sh reads its results from the browser's log.
const tests = [];
const test = (name, body) => tests.push([name, body]);
const urlOf = (protocol) => `ws://127.0.0.1:${new URLSearchParams(location.search).get(protocol)}/ws`;

function equal(got, want) {
  const [a, b] = [got, want].map((v) => JSON.stringify(v));
  if (a !== b) throw new Error(`got ${a?.slice(0, 200)}, want ${b?.slice(0, 200)}`);
}

// inbox returns a function to put values in, with a method next that waits for the oldest.
function inbox() {
  const slots = [];
  let written = 0, read = 0;
  const slot = (i) => (slots[i] ??= Promise.withResolvers());
  return Object.assign((value) => slot(written++).resolve(value), { next: () => slot(read++).promise });
}

// allBytes returns n bytes that are not UTF-8 and include NUL.
const allBytes = (n) => Uint8Array.from({ length: n }, (_, i) => i % 251);
const sameBytes = (a, b) => equal([a.length, a.every((v, i) => v === b[i])], [b.length, true]);

async function run() {
  for (const [name, body] of tests) {
    try {
      await Promise.race([body(), new Promise((_, reject) => setTimeout(() => reject(new Error('timeout')), 20000))]);
      console.log(`RESULT ok ${name}`);
    } catch (e) {
      console.log(`RESULT FAIL ${name}: ${e}`);
    }
  }
  console.log('RESULT end');
}
