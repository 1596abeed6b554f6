"""Prints COUNT ports on 127.0.0.1 that are free for TCP and UDP.

They lie below the kernel's ephemeral range and the range of the package cluster/loopback.
"""

import itertools
import random
import socket
import sys


def is_free(port):
    try:
        for kind in socket.SOCK_STREAM, socket.SOCK_DGRAM:
            with socket.socket(type=kind) as s:
                s.bind(("127.0.0.1", port))
    except OSError:
        return False
    return True


candidates = random.sample(range(6000, 10000), 4000)
print(*itertools.islice(filter(is_free, candidates), int(sys.argv[1])))
