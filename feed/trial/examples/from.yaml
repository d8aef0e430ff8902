# xpd feed test FEED.feed.yaml tries this on its sample, xpd feed apply FEED.feed.yaml has the cluster run it.
name: FEED

# Passwords and tokens stand in each host's file of keys, as feed.FEED.password and so on.
from:
  address: /srv/feeds/FEED/*.csv # a folder that all hosts share
  # address: s3://BUCKET/FOLDER/*.parquet?region=eu-central-1
  # address: sftp://USER@HOST/FOLDER/*.csv.gz
  # host_key: SHA256:… # the first run tells it
  # address: https://HOST/PATH?page={{page}}
  # headers:
  #   Authorization: Bearer {{key.token}}

# What files leave open. CSV, JSON, XML, Parquet, workbooks and how they are packed are recognised.
read:
  time_zone: UTC # of times without an offset
  # date_order: dmy
  # decimal_mark: comma
  # rows: data.orders # the list within JSON, or the element of a row in XML

