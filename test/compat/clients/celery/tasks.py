"""More tasks for the manual's application. They report in the file "done", which needs no broker."""

import os
import signal
import time

from orders import app


@app.task
def note(name):
    with open("done", "a") as done:
        done.write(f"{name} {time.time()}\n")


@app.task
def extend(name, more):
    return name + more


@app.task(bind=True)
def third_attempt(self):
    if self.request.retries < 2:
        raise self.retry(countdown=1)
    note("third-attempt")


@app.task(bind=True)
def kill_worker_once(self):
    if not self.request.delivery_info["redelivered"]:
        os.kill(os.getpid(), signal.SIGKILL)
    note("redelivered")
