import 'reflect-metadata';
import { Controller, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Ctx, EventPattern, Payload, Transport } from '@nestjs/microservices';
import { prefetch, queueOptions, run, urls } from './job.mjs';

class Jobs {
  async handle(name, context) {
    await run(name);
    context.getChannelRef().ack(context.getMessage());
  }
}
class App {}

// These calls are what TypeScript makes of decorators.
Payload()(Jobs.prototype, 'handle', 0);
Ctx()(Jobs.prototype, 'handle', 1);
EventPattern('job')(Jobs.prototype, 'handle', Object.getOwnPropertyDescriptor(Jobs.prototype, 'handle'));
Controller()(Jobs);
Module({ controllers: [Jobs] })(App);

const app = await NestFactory.createMicroservice(App, {
  transport: Transport.RMQ,
  options: { urls, queue: 'jobs', queueOptions, noAck: false, prefetchCount: prefetch },
});
await app.listen();
