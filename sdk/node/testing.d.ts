import { Client, FlagValue, Logger, Unit, UnitLike, Value } from "./index";

/** An event in the JSON form of the HTTP API. */
export interface RecordedEvent {
  id: string;
  unit: Unit;
  type: string;
  occurred_at: string;
  value?: number;
  properties?: Record<string, Value | bigint>;
  items_total?: number;
  discounts?: number;
  currency?: string;
  order_id?: string;
}

/**
 * A Client that needs no server and starts no timer. The test chooses the treatments, and reads what the application recorded.
 * The fake validates IDs and events as Client does.
 */
export class FakeClient extends Client {
  constructor(options?: { logger?: Logger });
  /** While this is true, treatments have their fallbacks and `alias` fails. `track` and `queueAlias` always take effect at once. */
  down: boolean;
  events: RecordedEvent[];
  /** Each unit and experiment key, once. */
  exposures: { unit: Unit; experiment: string }[];
  aliases: { from: Unit; to: Unit }[];
  /** Gives a treatment with these parameters to one unit, or by default to all other units. */
  assign(experiment: string, treatment: string, values?: Record<string, FlagValue>, options?: { unit?: UnitLike }): void;
  /** Gives a flag's value to one unit, or by default to all other units. A treatment that sets the key overrides the flag. */
  setFlag(key: string, value: FlagValue, options?: { unit?: UnitLike }): void;
}
