// The words that readers and other tools use for the manual's terms. Semicolons and line ends separate the rules.
// With "a, b", each phrase also finds the other. With "a, b > c", a and b also find c, but c finds neither.
/* exported manualSynonyms */
"use strict";

const manualSynonyms = [
  // PostgreSQL and clusters
  `postgres, pg, pgsql > postgresql; db > database; master, leader, writer > primary; replica, slave, secondary, follower > standby, replica
  server, instance, member, machine, vm, pod > node, host; arbiter, arbitrator, tiebreaker > witness; ha > high availability
  etcd, consul, zookeeper, dcs, consensus > raft, dcs; election, elect > failover, promote; demote, step down, manual failover > switchover
  reinit, reinitialize, resync, reseed > reclone, rebuild; sync, synchronous; async, asynchronous; lag, behind; stonith > fencing
  scale up, scale out > add a node, grow; scale down, scale in, decommission > remove a node, shrink; standalone > single node, existing
  xlog, transaction log, write ahead log > wal; pgdata, datadir > data directory; guc, postgresql.conf > postgresql settings
  pooler, pgpool, pgcat, odyssey > pgbouncer, pool; dsn, conninfo, connection url, connection uri > connection string
  debezium, cdc > change data capture, logical; timescaledb, timescale, pgaudit, plugin > extension; super user > superuser
  data center, datacenter, dc, az, rack > zone, region; dr > disaster recovery; pitr, point in time; recover, restore
  minio, ceph, r2, wasabi, backblaze, object storage, object store > s3 compatible; repo, stanza > repository; iam, irsa > instance role
  cifs, smb, nas > nfs; too many clients, too many connections > max_connections, connection limit; autovacuum, vacuum`,

  // Hosts and monitoring
  `k8s, openshift > kubernetes; podman, docker > container, docker; centos, almalinux, fedora, redhat, yum, dnf > rhel; mac, osx > macos
  arm, aarch64, graviton > arm64; ram > memory; oom, out of memory; processor, core > cpu; hardware, sizing > cpu, memory, host size
  storage, volume, drive, pvc > disk; folder, dir, path > directory; os > operating system; env, env var > environment variable
  hostname, dns, fqdn > host name; ip, url > address; subnet, cidr > network, address; bind > listen; air gapped > internet, offline
  nginx, traefik, caddy, ingress > reverse proxy, load balancer; probe, liveness, readiness, healthcheck > health check
  datadog, zabbix, nagios, exporter, observability > monitoring, prometheus; verbose, verbosity > log level, debug
  discord, mattermost, microsoft teams, pagerduty > webhook, slack; smtp, mail > email; hook, callback > webhook, notification, command
  alarm > alert; alert > notification; script > command; cli > command line; cron, periodic > schedule; timezone, tz > time zone, utc`,

  // Access and privacy
  `ssl, https, mtls > tls; cert > certificate; api key, apikey, sdk key, client key > token; credentials > password, token
  login, log in, logon, signin, sign in; logout, log out, sign out; auth > authentication; unauthorized > 401; forbidden > 403
  sso, single sign on; oidc, openid connect; okta, auth0, oauth, oauth2, authentik, cognito > openid connect, identity provider
  azure ad > entra; active directory > ldap; permission, privilege; rbac, acl, permission, rights > role, permission
  read only access, read only user > viewer; four eyes, 4 eyes, sign off > approval; ccpa, pii, personal data > gdpr, privacy; renew, rotate`,

  // Flags and experiments
  `toggle, feature toggle, feature flag, feature gate, feature > flag; variant, variation, test arm, experiment arm > treatment, variant; baseline, control
  ab test, split test, test > experiment; user, visitor, customer > unit, user; strategy, constraint, condition > rule, targeting
  trait, context field, custom field, user property > attribute; cohort, saved group, audience > segment; regex, regexp > regular expression
  whitelist, allowlist, blacklist, blocklist, denylist > list of ids, segment; gradual, progressive, canary, ramp > rollout, percentage
  percent, percentage; traffic split, allocation, distribution > weight, share; impression > exposure; phase, iteration > new run
  bucket, allocate > assign; rerandomize, reshuffle, rebucket > new run; override, qa > force, tester; launch > ship, start
  namespace, exclusion group > layer; holdback > holdout; payload, remote config > json value, parameter; unused, obsolete, stale
  ui, gui, dashboard, admin panel > console; result, report; kpi > metric; uplift > lift; percentile, median > quantile
  aov, average order value > ratio metric, per order; uneven, imbalance, unbalanced, unequal > sample ratio mismatch; alpha, confidence level > significance level
  slice, drill down, subgroup, split by, group by > breakdown, dimension; bonferroni, fdr, multiple testing > multiple comparisons
  attribution > conversion window; graph, plot > chart; label, tag; comment, annotation > note; changelog, audit, revision > history, version
  dev, development > staging; prod > production; gitops, iac > as code, git, declarative; organization, workspace > tenant, company`,

  // SDKs and data
  `library, client > sdk; js > javascript; golang > go; frontend, client side > browser; spa, vue, angular, svelte > single page
  swift, kotlin, react native > mobile; csharp > dotnet; dotnet, ruby, rust, elixir, scala > other languages, any language
  lambda, cloud function, vercel > serverless; relay proxy, sidecar > edge; swagger > openapi; rest api > http api; endpoint > route
  mock, stub, fake > unit test; flash, fouc > flicker; poll, refresh, sse, websocket, real time > live updates, refresh
  snowflake, bigquery, redshift, databricks, athena > warehouse; export, download; upload, ingest > import; bulk, batch; xlsx > excel`,

  // General English
  `remove, delete; purge, prune, wipe, destroy, drop, clean up > delete, remove; modify, edit, update, alter, adjust, customize > change, edit
  release notes, changelog, breaking changes > upgrade notes
  update > upgrade; create, add; create > your first; disable, deactivate, turn off, switch off; disable, suspend, freeze > pause; enable, activate, turn on, switch on
  shutdown, shut down, terminate, end, halt > stop; abort > cancel; reboot, restart; revert, undo, rollback, roll back; downgrade > rollback, older
  revive, undelete, unarchive > restore; clone, duplicate > copy; twice, double > duplicate; increase, raise; decrease, reduce, lower
  config, conf > configuration; option, parameter, config, configuration > setting; deploy > install, setup; move, migrate
  verify, validate > check, test; see, view, display > show; search, find; ignore, skip, exclude; keep, retain, expire > retention, keep
  stuck, frozen, unresponsive > hang, block; dead, offline, unavailable > down, unreachable, unavailable; corrupt, damaged; refuse, reject, deny
  multiple > several, two; single > one; 2 > two; 3 > three; entire > whole; huge, big > large; max, maximum > limit, at most, up to
  auto > automatic; manual > by hand; accidental > mistake; everybody > everyone; different > another, separate; how long > duration
  performance, speed > latency, throughput, slow; incorrect > wrong; live > running`,
].join("\n");
