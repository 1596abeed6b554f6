"""Exercises a broker's streams over AMQP 0-9-1, and prints or checks the results.

    compare.py print|rabbitmq|warren AMQP_URL HTTP_URL

print writes one line per case; that output of RabbitMQ 4.2 is rabbitmq.txt. rabbitmq fails unless the
results equal that file. warren first replaces the results that differences.txt lists.

The user in AMQP_URL must be an administrator. The script creates virtual hosts and a user whose names
start with stream-comparison, and deletes them afterwards.
"""

import concurrent.futures
import pathlib
import secrets
import sys

import cases  # registers the sections
from client import SECTIONS, Broker, Client

ARROW = " => "


def run_section(broker, section):
    vhost = f"stream-comparison-{secrets.token_hex(4)}"
    client = Client(broker, vhost)
    broker.put(f"vhosts/{vhost}", {})
    try:
        broker.put(f"permissions/{vhost}/{broker.user}", {"configure": ".*", "write": ".*", "read": ".*"})
        section(client)
        client.close()
    finally:
        broker.http("DELETE", f"vhosts/{vhost}")
    return [(f"{section.__name__}: {name}", result) for name, result in client.results]


def by_name(pairs):
    results = {}
    for name, result in pairs:
        if name in results:
            sys.exit(f"two cases have the name {name}")
        results[name] = result
    return results


def run(broker):
    with concurrent.futures.ThreadPoolExecutor(len(SECTIONS)) as pool:
        return by_name(pair for pairs in pool.map(lambda s: run_section(broker, s), SECTIONS) for pair in pairs)


def load(name):
    lines = pathlib.Path(__file__).with_name(name).read_text(encoding="utf-8").splitlines()
    return by_name(line.split(ARROW, 1) for line in lines if line and not line.startswith("#"))


def main(mode, amqp_url, http_url):
    results = run(Broker(amqp_url, http_url))
    if mode == "print":
        for name, result in results.items():
            print(name + ARROW + result)
        return
    reference, differences = load("rabbitmq.txt"), load("differences.txt") if mode == "warren" else {}
    problems = [f"{name}\n  is in differences.txt, but is no difference from rabbitmq.txt"
                for name, result in differences.items() if reference.get(name, result) == result]
    expected = {**reference, **differences}
    problems += [f"{name}\n  got  {results.get(name)}\n  want {expected.get(name)}"
                 for name in {**expected, **results} if results.get(name) != expected.get(name)]
    if problems:
        sys.exit("\n".join(problems))
    print(f"streams: {len(results) - len(differences)} results equal RabbitMQ's, {len(differences)} differ as documented")


if __name__ == "__main__":
    if len(sys.argv) != 4 or sys.argv[1] not in ("print", "rabbitmq", "warren"):
        sys.exit(__doc__)
    main(*sys.argv[1:])
