# Sample configuration for the first member of a three-node cluster with TLS.
# Install it as /etc/holdfast/holdfast.yaml; see docs/guides/production.md.
#
# Each key is a flag of "holdfast agent". Flags and environment variables override this file.
# docs/reference/configuration.md lists all settings. To validate the file, run:
#
#   holdfast agent --config /etc/holdfast/holdfast.yaml --check-config

# The name must be unique in the cluster. Put the data directory on a local disk.
name: n1
data-dir: /var/lib/holdfast

# These three settings are the same on all members. The cluster is created when three new
# servers have found each other. Servers that have data never create another one.
server: true
bootstrap-expect: 3
retry-join: [10.0.0.1, 10.0.0.2, 10.0.0.3]

# A new cluster starts with authentication enabled, and with this password for root. A new server joins with it.
# To declare all users in a file instead, set users-file; see docs/guides/security.md.
initial-root-password-file: /etc/holdfast/root.password

# This machine's addresses. To listen on 0.0.0.0, also set advertise-client-urls and
# initial-advertise-peer-urls. The operations port serves metrics and health checks without authentication.
listen-client-urls: https://10.0.0.1:2379
listen-peer-urls: https://10.0.0.1:2380
listen-ops-urls: http://10.0.0.1:4200

# TLS for clients. With trusted-ca-file, every client must present a certificate.
# With client-cert-auth, the certificate's common name is the user name.
cert-file: /etc/holdfast/n1.crt
key-file: /etc/holdfast/n1.key
trusted-ca-file: /etc/holdfast/ca.crt
client-cert-auth: true

# TLS between members.
peer-cert-file: /etc/holdfast/n1.crt
peer-key-file: /etc/holdfast/n1.key
peer-trusted-ca-file: /etc/holdfast/ca.crt

# Continuous backup: the leader saves snapshots and the log of all writes. The bucket's credentials are in
# holdfast.env. The location can also be a directory, which must be a shared mount to survive the loss of the machines.
snapshot-location: s3://bucket/prod
# Encrypts the backup. Losing the key loses the backup. Create it with "holdfast keygen --snapshot".
snapshot-key-file: /etc/holdfast/backup.key
# Allow space for 24 snapshots and a day of writes.
#snapshot-log-interval: 10s
#snapshot-interval: 1h
#snapshot-retain: 24

# Certificate revocation lists, created by "holdfast cert revoke".
#client-crl-file: /etc/holdfast/ca.crl
#peer-crl-file: /etc/holdfast/ca.crl

# Maximum size of the store. By default, and at most, it is what a majority of the voters can
# hold: about two fifths of their memory. Use the same value on all members.
#quota-backend-bytes: 2GiB

# Raft timing in milliseconds. Increase both values on a high-latency network.
#heartbeat-interval: 100
#election-timeout: 1000

# Remove a member that has been unreachable for this long. By default, members are never removed.
#dead-server-after: 72h

# Logging. The audit log records administrative and denied requests.
#log-level: info
#log-format: text
#audit-log: /var/lib/holdfast/audit.log
