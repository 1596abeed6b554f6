import json
import threading

import pika

import job

connection = pika.BlockingConnection([pika.URLParameters(url) for url in job.URLS])
channel = connection.channel()


def work(tag, body):
    job.run(json.loads(body))
    connection.add_callback_threadsafe(lambda: channel.basic_ack(tag))


def handle(_channel, method, _properties, body):
    threading.Thread(target=work, args=(method.delivery_tag, body), daemon=True).start()


channel.basic_qos(prefetch_count=job.PREFETCH)
channel.queue_declare("jobs", durable=True, arguments=job.QUEUE_ARGUMENTS)
channel.basic_consume("jobs", handle)
channel.start_consuming()
