/** Content of an element. Strings and numbers become text; null, undefined and false are skipped. */
export type Child = Node | string | number | false | null | undefined | readonly Child[];

export type Handler = (event: never) => unknown;

/** Attributes and event handlers. An attribute that is null, undefined or false is left out. */
export type Props = {
  [K in keyof GlobalEventHandlersEventMap as `on${K}`]?: (
    event: GlobalEventHandlersEventMap[K],
  ) => unknown;
} & { [name: string]: string | number | boolean | null | undefined | Handler };

/** A number that a double cannot hold, which JSON.stringify writes back digit for digit. */
export interface RawNumber {
  readonly rawJSON: string;
}

export type Json = string | number | boolean | null | RawNumber | Json[] | JsonObject;
export interface JsonObject {
  [key: string]: Json;
}

export type Role = 'management' | 'policymaker' | 'monitoring' | 'administrator';

export interface User {
  name: string;
  tags: string[];
}

/** The response of /v1/session. */
export interface Session {
  user: User | null;
  /** Whether the client may read /v1/cluster and the other status endpoints. */
  status_access: boolean;
  node_id: string;
  version: string;
  /** Present if users can log in at an identity provider. */
  oauth?: 'offered' | 'required';
}

/** The user's permissions on one queue or exchange. */
export interface Rights {
  configure: boolean;
  write: boolean;
  read: boolean;
}

export type Query = Record<string, string | number | boolean | string[] | null | undefined>;

export interface Paged<T> {
  items: T[];
  total_count: number;
  filtered_count: number;
  page: number;
  page_count: number;
  page_size: number;
}

export interface Sample {
  sample: number;
  /** Unix time in milliseconds. */
  timestamp: number;
}

/** The NAME_details of a counter or gauge. Samples are listed newest first. */
export interface Details {
  rate: number;
  samples?: Sample[];
  /** Unix time in milliseconds. Samples before it are padding. */
  sampled_since?: number;
}

type Counter =
  | 'publish'
  | 'publish_in'
  | 'publish_out'
  | 'confirm'
  | 'return_unroutable'
  | 'drop_unroutable'
  | 'deliver'
  | 'deliver_get'
  | 'redeliver'
  | 'ack';

export type MessageStats = { [K in Counter]?: number } & {
  [K in Counter as `${K}_details`]?: Details;
};

export type Tone = 'neutral' | 'good' | 'info' | 'warning' | 'danger';

export interface Column<T> {
  label: string;
  cell: (row: T) => Child;
  /** The API field that sorts by this column. */
  sort?: string;
  /** Aligns the column to the right, and sorts it in descending order first. */
  numeric?: boolean;
  /** Sorts a column that is not numeric in descending order first. */
  descending?: boolean;
  /** Hides the column at phone width. */
  optional?: boolean;
}

/** A form control. value() throws an Error for the user if the input is invalid. */
export interface Field<T> {
  element: HTMLElement;
  value: () => T;
}

declare global {
  interface JSON {
    rawJSON?: (text: string) => RawNumber;
    isRawJSON?: (value: unknown) => value is RawNumber;
  }
}

/** A minute of a history that outlives a leader. Rates are per second, and zeros are absent. */
export interface HistorySample {
  /** The end of the minute, in Unix milliseconds. */
  timestamp: number;
  backlog?: number;
  unacked?: number;
  published?: number;
  delivered?: number;
  acked?: number;
  redelivered?: number;
  unroutable?: number;
  oldest_ready_age_seconds?: number;
}
