# Holdfast configuration. Each key is a flag of "holdfast agent"; see "man holdfast-agent".
#
# As installed, this file runs a single member that accepts only local connections. To set up a cluster, replace the file
# before you start the service for the first time. See these files in /usr/share/doc/holdfast:
#
#   docs/guides/production.md     step-by-step guide
#   deploy/holdfast.yaml   sample configuration for a three-member cluster with TLS

data-dir: /var/lib/holdfast
