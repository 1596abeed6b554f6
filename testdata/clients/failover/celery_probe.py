# TestCeleryRecipe appends this to the guide's tasks.py. It logs what happens to each task, and keeps
# tasks running while the file "hold" exists.
import json
import os
import time
from datetime import datetime

from celery import signals


def log_event(kind, task_id, name, eta=None):
    due = datetime.fromisoformat(eta).timestamp() if eta else 0
    event = {"kind": kind, "id": task_id, "name": name, "time": time.time(), "due": due}
    with open("events", "a") as events:
        events.write(json.dumps(event) + "\n")


@signals.after_task_publish.connect
def on_sent(headers, **_):
    log_event("sent", headers["id"], headers["task"], headers["eta"])


@signals.task_prerun.connect
def on_started(task_id, task, **_):
    log_event("started", task_id, task.name, task.request.eta)
    while os.path.exists("hold"):
        time.sleep(0.02)


@signals.task_success.connect
def on_finished(sender, **_):
    log_event("finished", sender.request.id, sender.name)
