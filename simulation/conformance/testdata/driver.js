// Executes the commands of the conformance suite with the Node.js SDK. drivers_test.go defines the protocol.
"use strict";

const { createInterface } = require("node:readline");
const { Client, signUserToken } = require("../../../sdk/node");
const { encodeJSON, parseJSON } = require("../../../sdk/node/lib/json");

const NATIVE_PROPERTIES = { account: BigInt("1234567890123456789"), price: { toFixed: () => "19.99", toJSON: () => "19.99" } };

/** @type {(client: Client, command: any, longTimeout: { timeout: number }) => Promise<object>} */
async function execute(client, command, longTimeout) {
  switch (command.op) {
    case "treatment": {
      const treatment = await client.treatment(command.user, command.experiment, { attributes: command.attributes });
      if (command.expose) client.expose(treatment);
      const { key, reason, error, value } = treatment;
      return { treatment: key, reason, error: error && error.message, color: value("color", "default"), columns: value("columns", -1) };
    }
    case "flag":
      return { color: await client.flag(command.user, command.flag, "default", { attributes: command.attributes }) };
    case "value": {
      const attributes = command.native_types ? { ...NATIVE_PROPERTIES, tags: new Set(["new"]) } : command.attributes;
      return { value: encodeJSON(await client.flag(command.user, command.flag, parseJSON(command.fallback), { attributes })) };
    }
    case "embed":
      return { html: (await client.treatments(command.user, [command.experiment])).embed({ token: command.token }) };
    case "purchase": {
      const { items_total: itemsTotal, order_id: orderId, event_id: eventId, currency } = command.purchase;
      const properties = command.native_types ? NATIVE_PROPERTIES : command.purchase.properties;
      return { ok: client.track(command.user, "purchase", { itemsTotal, orderId, eventId, currency, properties }) };
    }
    case "alias":
      return { ok: await client.alias(command.user, command.account, longTimeout) };
    case "queue_alias":
      return { ok: client.queueAlias(command.user, command.account) };
    case "sign":
      return { token: signUserToken(command.signing_key, command.user) };
    default:
      return { ok: await client.flush(longTimeout), lost: client.stats().lost, conflicts: client.stats().conflicts };
  }
}

async function main() {
  const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
  const config = JSON.parse((await lines.next()).value);
  const longTimeout = { timeout: config.long_timeout_ms };
  const client = new Client(config.addresses, { token: config.token, caFile: config.ca_file, timeout: config.timeout_ms });
  for await (const line of lines) {
    console.log(JSON.stringify(await execute(client, JSON.parse(line), longTimeout).catch((error) => ({ error: String(error) }))));
  }
  await client.close(longTimeout);
}

main();
