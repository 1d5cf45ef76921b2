// Maps the mocha functions that amqplib's tests use to Node's built-in test runner.
const { after, before, beforeEach, afterEach, describe, it } = require("node:test");

// A test that takes a callback ends when it calls the callback.
global.test = (name, run) => it(name, { timeout: 60_000 }, run.length ? (_, done) => run(done) : () => run());
global.test.skip = (name, reason) => it(name, { skip: reason });
global.suite = describe;
Object.assign(global, { setup: beforeEach, teardown: afterEach, suiteSetup: before, suiteTeardown: after });
