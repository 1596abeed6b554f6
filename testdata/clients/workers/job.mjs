// The job of every worker in JavaScript; see README.md.
import { appendFileSync, existsSync, readFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';

export const urls = process.env.BROKER_URLS.split(';');
export const prefetch = Number(process.env.PREFETCH);
export const queueOptions = { durable: true, arguments: { 'x-queue-type': 'quorum' } };

export async function run(name) {
  const first = !readFileSync('events', 'utf8').includes(`started ${name}\n`);
  appendFileSync('events', `started ${name}\n`);
  if (name === 'poison') {
    process.kill(process.pid, 'SIGKILL');
  }
  const waits = name.startsWith('held') || (name === 'stuck' && first);
  while (waits && existsSync('hold')) {
    await setTimeout(20);
  }
  appendFileSync('events', `finished ${name}\n`);
}
