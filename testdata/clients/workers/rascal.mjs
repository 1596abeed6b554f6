import rascal from 'rascal';
import { prefetch, queueOptions, run, urls } from './job.mjs';

const broker = await rascal.BrokerAsPromised.create(rascal.withDefaultConfig({
  vhosts: {
    '/': {
      connections: urls,
      queues: { jobs: { options: queueOptions } },
      subscriptions: { jobs: { queue: 'jobs', prefetch } },
    },
  },
}));
broker.on('error', console.error);

const subscription = await broker.subscribe('jobs');
subscription.on('error', console.error);
subscription.on('message', async (message, name, ackOrNack) => {
  await run(name);
  ackOrNack();
});
