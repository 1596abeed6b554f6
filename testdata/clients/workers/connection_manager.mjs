import { connect } from 'amqp-connection-manager';
import { prefetch, queueOptions, run, urls } from './job.mjs';

const connection = connect(urls);
connection.on('disconnect', ({ err }) => console.error(err));

const channel = connection.createChannel({ setup: (ch) => ch.assertQueue('jobs', queueOptions) });
channel.on('error', console.error);
await channel.consume('jobs', async (message) => {
  await run(JSON.parse(message.content));
  channel.ack(message);
}, { prefetch });
