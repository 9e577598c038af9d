# Lets the Logger upload to a bucket: docker compose -f deploy/compose.yaml -f deploy/compose.bucket.yaml up
# The values come from the environment; see docs/bucket.md.
services:
  logger:
    environment: &bucket
      CHORUS_BUCKET: ${CHORUS_BUCKET:?name it, as in s3://acme/chorus}
      CHORUS_BUCKET_KEEP: ${CHORUS_BUCKET_KEEP:-all}
      CHORUS_BUCKET_HISTORY: ${CHORUS_BUCKET_HISTORY:-all}
      CHORUS_BUCKET_INSECURE: ${CHORUS_BUCKET_INSECURE:-false}
      CHORUS_BUCKET_AUDIT: ${CHORUS_BUCKET_AUDIT:-1G}
      # A variable without a value is passed on only if it is set.
      CHORUS_BUCKET_EVERY:
      CHORUS_BUCKET_BASE:
      CHORUS_BUCKET_CACHE:
      CHORUS_BUCKET_ENDPOINT:
      CHORUS_BUCKET_ADDRESSING:
      CHORUS_BUCKET_SSE:
      CHORUS_LOGGER_KEEP: ${LOGGER_KEEP:-all}
      AWS_ACCESS_KEY_ID: ${AWS_ACCESS_KEY_ID:-}
      AWS_SECRET_ACCESS_KEY: ${AWS_SECRET_ACCESS_KEY:-}
      AWS_SESSION_TOKEN: ${AWS_SESSION_TOKEN:-}
      AWS_REGION: ${AWS_REGION:-}
      AWS_ENDPOINT_URL: ${AWS_ENDPOINT_URL:-}
      # It names a file of this machine, which is mounted below.
      AWS_CA_BUNDLE: ${AWS_CA_BUNDLE:+/etc/chorus/bucket-ca.pem}
      # With false and no key, the role of the EC2 instance is used.
      AWS_EC2_METADATA_DISABLED: ${AWS_EC2_METADATA_DISABLED:-true}
    volumes:
      - &certificates ${AWS_CA_BUNDLE:-/dev/null}:/etc/chorus/bucket-ca.pem:ro

  # Fills the empty volume of node0 from the bucket. It runs only by name, and takes further flags: run --rm restore -to 10m
  restore:
    profiles: [restore]
    image: chorus:0.13.0
    pull_policy: never
    entrypoint: [Client, restore, "${CHORUS_BUCKET}", -inherit, -id=node0, -data=/data/node, "-port=node0:11000", "-raft=node0:12000"]
    environment: *bucket
    volumes: ["node0:/data", *certificates]
