# Test this feed on its sample with xpd feed test FEED.feed.yaml. Deploy it with xpd feed apply FEED.feed.yaml.
name: FEED

# Put passwords and tokens in each host's credentials file, under names such as feed.FEED.password.
from:
  address: /srv/feeds/FEED/*.csv # a directory that all hosts share
  # address: s3://BUCKET/FOLDER/*.parquet?region=eu-central-1
  # address: sftp://USER@HOST/FOLDER/*.csv.gz
  # host_key: SHA256:… # the first run reports the server's fingerprint
  # address: https://HOST/PATH?page={{page}}
  # headers:
  #   Authorization: Bearer {{key.token}}
  # address: postgresql://USER@HOST:5432/DATABASE
  # query: SELECT * FROM orders
  # cursor: updated_at # the column that grows with each new or changed row

# Parsing options for ambiguous data. xpd detects the format (CSV, JSON, XML, Parquet or Excel) and the compression.
read:
  time_zone: UTC # for times without an offset
  # date_order: dmy
  # decimal_mark: comma
  # rows: data.orders # the path of the list of rows in JSON, or the element of a row in XML

