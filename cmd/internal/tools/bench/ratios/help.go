package main

// The methods of the measurements, which -h prints.
const (
	pauseMethod = `Each follower has a publisher and a consumer of one queue, at 1,000 messages per second in total.
The leader is killed, or transfers the leadership. Each round gives the longest gap that any
client sees.`

	resumeMethod = `Connections to the followers each have a consumer and an unacknowledged delivery. The time runs
from the leader change until each has acknowledged that delivery and received the next.`

	loadMethod = `Workloads of warren bench run on new clusters, with the clients either all on the leader or all on
followers.`

	churnMethod = `Clients connect, open a channel and close the connection, as often as they can.`

	trashMethod = `One binary runs with and without the trash, with --memory 256MiB. After a purge of -messages,
-backlog new messages are drained from that queue. Then one client purges ten messages at a time,
and has queues with ten messages auto-deleted.`

	mqttMethod = `This runs mqtt-load and mqtt-clients.`

	mqttLoadMethod = `The clients use MQTT 5, QoS 1 and persistent sessions, and are spread over the nodes, which have
--memory 256MiB. Three publishers with 500 messages in flight, and then 300 with one, send
256-byte messages. Each message goes to one of three subscribers, whose Receive Maximum is 500.
The time runs until the last delivery. A lost, repeated or reordered message fails the run.

RabbitMQ has mqtt.durable_queue_type = quorum and mqtt.prefetch = 500. Mosquitto is one process
that keeps messages in memory, without replication or fsync.`

	mqttClientsMethod = `On a new Warren cluster, -connections clients, or a tenth of them, take each step at once. They
connect with a will, subscribe to one topic each, and close their sockets, which counts until all
wills have arrived. Each is then sent a message, and resumes on another node to receive it.
Meanwhile, an AMQP publisher on a follower pauses 10 ms after each confirm.`

	mqttSubscribeMethod = `On a new cluster with --memory 256MiB, one client of a follower makes -subscriptions, or a tenth
of them, half at QoS 0 and half at QoS 1. It sends packets of 500 and waits for each SUBACK. A
refusal fails the run.`

	mqttStalledMethod = `On a new cluster with --memory 256MiB, one client of a follower publishes 6,000 or 60,000 messages
of 10 kB at QoS 0, as fast as the node reads them. One subscriber counts them, and another never
reads. Memory and disk are the peaks of any node. Disk usage includes the Raft log, and is sampled
every 500 messages.`

	subscribersMethod = `A tenth of -fleet MQTT subscribers, and then all of them, are spread over three nodes. The leader
is killed, and each client of the other nodes is sent a message. A disconnect or a missing message
fails the run.`

	subscribersMemoryMethod = `The clients of each protocol subscribe on a new cluster with default settings, each with its own
temporary queue. The growth of resident memory is taken -duration after the last subscription.`

	stompLoadMethod = `Three STOMP 1.2 publishers, one on each node, send persistent 256-byte messages to one quorum queue
each, with 500 receipts outstanding. Each queue's consumer has a prefetch count of 500, and
acknowledges every message. The time runs until the last acknowledgement. A lost, repeated or
reordered message fails the run.`

	stompClientsMethod = `On a new cluster, -connections clients, or a tenth of them, subscribe to one topic at once. They
close their sockets, subscribe on another node, and receive one message. Memory is the growth of
resident memory, summed over the nodes.`

	streamMethod = `Four AMQP publishers on the leader keep 1,000 messages each unconfirmed. The replay follows a
snapshot, starts with an empty page cache, has a prefetch of 500 and acknowledges every 100
messages.`

	isolationMethod = `One message at a time passes through a queue, first alone and then during the replay of a stream
with 100,000 messages of 1 KiB.`

	longStreamMethod = `Memory, the time to restart and seek times are measured with a stream of 10,000,000 messages and
--memory 256MiB.`

	streamProtocolMethod = `A minimal client publishes 2,000,000 messages of 100 B or 300,000 of 1 KiB to the leader, with 100
in a frame and 10,000 unconfirmed, or 5,000 one at a time. It replays them on a follower, from the
page cache, with a credit of 10. CPU time is the sum of the three nodes. For Warren's publishing,
it includes fsyncs and a snapshot every 3 s.`

	readersMethod = `All -readers replay one stream at once, with --memory 256MiB.`

	retentionMethod = `A stream receives 500,000 messages of 1 KiB. The fullest disk is measured after an idle -duration.`
)
