/** A number must be a safe integer. `12`, `12n` and `"12"` are the same ID. */
export type ID = string | number | bigint;

/** The entity that an experiment randomizes, such as `{ type: "company", id: "acme" }`. A plain ID means a unit of type "user". */
export type UnitLike = ID | { type: string; id: ID };

export interface Unit {
  type: string;
  id: string;
}

export type Value = string | number | boolean;
/** The value of a flag or a parameter. An object or an array is a JSON value, in which an integer beyond 2^53 is a bigint. */
export type FlagValue = Value | object;

/** A number of decimal.js, big.js, bignumber.js or Prisma. */
export interface Decimal {
  toFixed(): string;
  toJSON(): string;
}
export type Scalar = Value | bigint | Date | Decimal | { toJSON(): Value | null };

export interface Logger {
  warn(message: string): unknown;
  error(message: string): unknown;
}

export interface ClientOptions {
  /** An API token with the roles assign and ingest. */
  token?: string;
  /** The time limit of a request for treatments, in milliseconds. The default is 1000. */
  timeout?: number;
  /** A file with the certificates to trust instead of the default ones. */
  caFile?: string;
  /** The limit on unsent events, and separately on unsent exposures and merges. The default is 10,000. */
  queueSize?: number;
  /** The default is `console`. */
  logger?: Logger;
}

export interface TreatmentOptions {
  /** The input of targeting rules. */
  attributes?: Record<string, Scalar | readonly Scalar[] | ReadonlySet<Scalar> | null | undefined>;
  /** Preview tokens, each of which forces a treatment. */
  previews?: readonly string[];
  /** The feature flags to evaluate, or "*" for all flags. Only their experiments and the named experiments enroll the unit. */
  flags?: readonly string[];
}

export interface EventFields {
  value?: number | bigint | Decimal;
  properties?: Record<string, Scalar | null | undefined>;
  /** Required for a purchase, in minor units such as cents. */
  itemsTotal?: number | bigint | Decimal;
  discounts?: number | bigint | Decimal;
  /** Required for a purchase: an ISO 4217 code such as "EUR". */
  currency?: string;
  orderId?: ID;
  /** The default is now. */
  occurredAt?: Date;
  /** A UUID. xpd stores each ID only once. The default is a new UUID. */
  eventId?: string;

  // The names of the browser SDK and the Python SDK work too.
  items_total?: EventFields["itemsTotal"];
  order_id?: ID;
  occurred_at?: Date;
  event_id?: string;
  id?: string;
}

/** Returns a copy of a parameter, or the fallback if the parameter is missing or has another type than the fallback. */
export interface ValueGetter {
  (name: string, fallback: string): string;
  (name: string, fallback: number): number;
  (name: string, fallback: boolean): boolean;
  (name: string, fallback: bigint): bigint;
  <T extends object>(name: string, fallback: T): T;
  (name: string, fallback?: null): FlagValue | null | undefined;
}

/** A unit's treatment (variant) in one experiment. */
export interface Treatment {
  readonly experiment: string;
  /** Undefined if the unit has no treatment. */
  readonly key?: string;
  /** Why the unit has or lacks a treatment, such as "assigned". The reason is "error" if the request failed. */
  readonly reason: string;
  readonly values: Readonly<Record<string, FlagValue>>;
  readonly run?: number;
  /** Changes with every erasure, after which an exposure is not a repeat. */
  readonly exposureEpoch?: number;
  readonly unit?: Unit;
  readonly error?: Error;
  value: ValueGetter;
}

/** A unit's treatments in several experiments. */
export interface Treatments extends Iterable<Treatment> {
  /** The parameters of all treatments, merged over the values of flags and domains. */
  readonly values: Readonly<Record<string, FlagValue>>;
  /** During an outage, the flags and parameters whose values xpd does not know. `values` lacks these names. */
  readonly unavailable: readonly string[];
  readonly error?: Error;
  /** Returns the treatment in an experiment. An experiment that is not in the response has a treatment without a key. */
  get(experiment: string): Treatment;
  /**
   * Returns the HTML element that gives these treatments and values to the browser SDK. `token` is a signed user token.
   * The element is safe to insert into a page as it is. After a failed request, the page uses its defaults.
   */
  embed(options?: { token?: string }): string;
  value: ValueGetter;
}

/** The number of events, exposures and merges that a client has waiting, has delivered and has lost. */
export interface Stats {
  queued: number;
  sent: number;
  lost: number;
}

/**
 * Gets treatments from xpd, and sends exposures, events and queued merges in the background. Create one client at startup.
 * `flag`, `treatment`, `treatments`, `expose`, `track` and `queueAlias` neither throw nor reject: they report problems to the logger.
 */
export class Client {
  /**
   * Validates the options, without connecting.
   * @param addresses The URLs of the nodes or of an edge in order of preference, as an array or separated by commas.
   */
  constructor(addresses: string | readonly string[], options?: ClientOptions);

  /** Replaces the API token. Queued events are sent with the new token. */
  setToken(token: string | undefined): void;

  /**
   * Returns the unit's value of a feature flag, and queues the exposures of the experiments that run on the flag.
   * Returns the fallback if xpd cannot evaluate the flag, the flag does not exist, or the value has another type than the fallback.
   * The fallback records no exposure. The members of an object or an array are not checked against `T`.
   */
  flag(unit: UnitLike, key: string, fallback: boolean, options?: TreatmentOptions): Promise<boolean>;
  flag(unit: UnitLike, key: string, fallback: string, options?: TreatmentOptions): Promise<string>;
  flag(unit: UnitLike, key: string, fallback: number, options?: TreatmentOptions): Promise<number>;
  flag(unit: UnitLike, key: string, fallback: bigint, options?: TreatmentOptions): Promise<bigint>;
  flag<T extends object>(unit: UnitLike, key: string, fallback: T, options?: TreatmentOptions): Promise<T>;

  /** Returns the unit's treatment in one experiment. If the request fails, the treatment's `value` returns your fallbacks. */
  treatment(unit: UnitLike, experiment: string, options?: TreatmentOptions): Promise<Treatment>;

  /** Returns the unit's treatments in one request. Without `experiments`, enrolls the unit in every experiment that applies. */
  treatments(unit: UnitLike, experiments?: readonly string[], options?: TreatmentOptions): Promise<Treatments>;

  /**
   * Queues the fact that the unit saw these treatments, and returns false if an exposure was lost.
   * Call `expose` whenever you show a treatment, including the control. Repeats and defaults are skipped.
   */
  expose(...treatments: (Treatment | Treatments)[]): boolean;

  /** Queues an event. Returns false if the event was lost, because it is invalid or the queue is full. */
  track(unit: UnitLike, type: string, fields?: EventFields): boolean;

  /**
   * Merges an anonymous ID into an account's ID at sign-in. Resolves to false if xpd keeps the IDs separate, as on a shared device.
   * Rejects if an ID is invalid or the request fails. The default timeout is 5000 ms. `queueAlias` retries through an outage.
   */
  alias(anonymous: UnitLike, account: UnitLike, options?: { timeout?: number }): Promise<boolean>;

  /**
   * Queues the merge of an anonymous ID into an account's ID. Returns false if the merge was lost, as `track` does.
   * Merges are sent in the order of the calls. If xpd keeps the IDs separate, as on a shared device, `stats().conflicts` counts that.
   */
  queueAlias(anonymous: UnitLike, account: UnitLike): boolean;

  /** Waits until xpd has responded to everything that is queued now. After the timeout (5000 ms), resolves to false and keeps the rest. */
  flush(options?: { timeout?: number }): Promise<boolean>;

  /** Flushes, counts the rest as lost, and closes the connections. */
  close(options?: { timeout?: number }): Promise<boolean>;

  /** `conflicts` counts the queued merges whose IDs xpd kept separate. That property is not enumerable. */
  stats(): Stats & { readonly conflicts: number };
}

/** No address completed the request in time. The request may have taken effect, and a retry is safe. */
export class UnavailableError extends Error {}

/** xpd refused the request. */
export class RejectedError extends Error {
  constructor(message: string, status: number, type: string);
  /** The HTTP status. */
  status: number;
  /** An error type such as "/problems/invalid". */
  type: string;
}

/**
 * Returns a token with which a browser can get treatments and send events for this user only. The IDs are not encrypted.
 * @param signingKey The output of `xpd token signing-key`, which must never leave your servers.
 * @param options `expiresIn` is in milliseconds, at most 31 days and by default 12 hours. `otherUnits` are the user's IDs of other types.
 */
export function signUserToken(signingKey: string, unit: UnitLike, options?: { expiresIn?: number; otherUnits?: readonly UnitLike[] }): string;
