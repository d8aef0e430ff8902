// The Node.js SDK of xpd. index.d.ts documents the API, and docs/sdks/node.md in the xpd repository has a guide.
"use strict";

const { Client } = require("./lib/client");
const { RejectedError, UnavailableError } = require("./lib/errors");
const { signUserToken } = require("./lib/units");

module.exports = { Client, RejectedError, UnavailableError, signUserToken };
