from celery import Celery
from kombu import Exchange, Queue

import job

app = Celery("worker", broker=job.URLS)
app.conf.task_queues = [Queue("jobs", Exchange("jobs", "topic"), "jobs", queue_arguments=job.QUEUE_ARGUMENTS)]
app.conf.task_default_queue = "jobs"
app.conf.task_acks_late = True
app.conf.task_reject_on_worker_lost = True
# Otherwise the pool forgets which processes are busy when it reconnects, and gives a job to the hung one.
app.conf.worker_cancel_long_running_tasks_on_connection_loss = True
app.conf.worker_concurrency = job.PREFETCH
app.conf.worker_prefetch_multiplier = 1
app.task(name="job")(job.run)

app.worker_main(["worker", "--loglevel", "INFO"])
