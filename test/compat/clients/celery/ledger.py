"""Sends numbered tasks for ever, every third with a delay. test/compat/frameworks reads what it and its worker print."""

import itertools
import os
import time

from orders import app


def report(event, number):
    os.write(1, f"{event} {number}\n".encode())


@app.task(name="ledger.receive")
def receive(number):
    report("received", number)


if __name__ == "__main__":
    for number in itertools.count():
        report("sent", number)
        try:
            receive.apply_async([number], countdown=3 if number % 3 == 0 else None)
            report("confirmed", number)
        except Exception as error:
            print(repr(error), flush=True)
        time.sleep(0.02)
