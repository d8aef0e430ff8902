schedule: every 15m # or "03:00 Europe/Berlin", a five-field cron expression, or manual
retries: 3
max_rejects: 25% # the feed stops if more of a file's lines are rejected. The default, 1%, is too low for the small sample
# late: 26h # xpd sends a notification if no new data has arrived for this long

test:
  files: [FEED.sample.csv]
