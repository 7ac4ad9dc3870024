# Three members on one machine, for development. There is no TLS or authentication, so the client ports are published
# only on localhost. Any container that you attach to this network has full access. See docs/guides/containers.md.
name: holdfast

x-member: &member
  image: ${HOLDFAST_IMAGE:-holdfast:latest}
  pull_policy: never
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 30s
  # A member derives its storage quota and its limits for clients from this value.
  mem_limit: 1g
  environment:
    HOLDFAST_SERVER: "true"
    HOLDFAST_BOOTSTRAP_EXPECT: "3"
    HOLDFAST_RETRY_JOIN: n1,n2,n3
    HOLDFAST_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
    HOLDFAST_LISTEN_PEER_URLS: http://0.0.0.0:2380
    HOLDFAST_LISTEN_OPS_URLS: http://0.0.0.0:4200

services:
  n1:
    <<: *member
    command: [agent, --name=n1, "--advertise-client-urls=http://n1:2379", "--initial-advertise-peer-urls=http://n1:2380"]
    ports: ["127.0.0.1:12379:2379"]
    volumes: ["n1:/data"]
  n2:
    <<: *member
    command: [agent, --name=n2, "--advertise-client-urls=http://n2:2379", "--initial-advertise-peer-urls=http://n2:2380"]
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["n2:/data"]
  n3:
    <<: *member
    command: [agent, --name=n3, "--advertise-client-urls=http://n3:2379", "--initial-advertise-peer-urls=http://n3:2380"]
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["n3:/data"]

volumes:
  n1:
  n2:
  n3:
