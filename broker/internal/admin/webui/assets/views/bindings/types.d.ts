import type { JsonObject } from '../../lib/types.js';

export type DestinationType = 'queue' | 'exchange';

export interface Binding {
  vhost: string;
  /** Empty for the default exchange. */
  source: string;
  destination: string;
  destination_type: DestinationType;
  routing_key: string;
  arguments: JsonObject;
  properties_key: string;
}

/** The parts of a new binding that the view has already decided. */
export type Ends = Partial<Pick<Binding, 'vhost' | 'source' | 'destination' | 'destination_type'>>;
