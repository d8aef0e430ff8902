schedule: every 15m # or "03:00 Europe/Berlin", five fields of cron, or manual
retries: 3
max_rejects: 25% # of a file's lines; above it the feed stops. The sample is small: without this line, 1%
# late: 26h # people are told when nothing new has come for so long

test:
  files: [FEED.sample.csv]
