"""Executes the commands of the conformance suite with the Python SDK. drivers_test.go defines the protocol."""

import asyncio
import json
import sys
from decimal import Decimal
from typing import Any

import xpd

NATIVE_PROPERTIES: dict[str, Any] = {"account": 1234567890123456789, "price": Decimal("19.99")}

config = json.loads(sys.stdin.readline())
timeout, long_timeout = config["timeout_ms"] / 1000, config["long_timeout_ms"] / 1000
client_class: Any = xpd.AsyncClient if sys.argv[1] == "asyncio" else xpd.Client
client = client_class(config["addresses"], token=config["token"], ca_file=config["ca_file"], timeout=timeout)


def wait(result: Any) -> Any:
    return asyncio.run(result) if asyncio.iscoroutine(result) else result


def execute(command: dict[str, Any]) -> dict[str, Any]:
    operation, user = command["op"], command["user"]
    if operation == "treatment":
        treatment = wait(client.treatment(user, command["experiment"], attributes=command["attributes"]))
        if command["expose"]:
            client.expose(treatment)
        return {
            "treatment": treatment.key, "reason": treatment.reason, "error": str(treatment.error or ""),
            "color": treatment.value("color", "default"), "columns": treatment.value("columns", -1),
        }
    if operation == "flag":
        return {"color": wait(client.flag(user, command["flag"], "default", attributes=command["attributes"]))}
    if operation == "value":
        attributes = {**NATIVE_PROPERTIES, "tags": {"new"}} if command["native_types"] else command["attributes"]
        return {"value": json.dumps(wait(client.flag(user, command["flag"], json.loads(command["fallback"]), attributes=attributes)))}
    if operation == "embed":
        return {"html": wait(client.treatments(user, [command["experiment"]])).embed(token=command["token"])}
    if operation == "purchase":
        if command["native_types"]:
            command["purchase"]["properties"] = NATIVE_PROPERTIES
        return {"ok": client.track(user, "purchase", **command["purchase"])}
    if operation == "alias":
        return {"ok": wait(client.alias(user, command["account"], timeout=long_timeout))}
    if operation == "queue_alias":
        return {"ok": client.queue_alias(user, command["account"])}
    if operation == "sign":
        return {"token": xpd.sign_user_token(command["signing_key"], user)}
    return {"ok": wait(client.flush(long_timeout)), "lost": client.stats().lost, "conflicts": client.stats().conflicts}


for line in sys.stdin:
    try:
        result = execute(json.loads(line))
    except xpd.Error as error:
        result = {"error": str(error)}
    print(json.dumps(result), flush=True)
wait(client.close(long_timeout))
