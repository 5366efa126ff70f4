# A cluster of three members on one machine; see docs/cluster/cluster-deployment.md.
# The image has no shell, so a service of its own prepares each member's volume.
name: queend

x-member: &member
  image: ${QUEEND_IMAGE:-queend}
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  environment:
    QUEEN_RAFT_TOKEN: ${QUEEN_RAFT_TOKEN:?put the output of openssl rand -hex 32 into .env as QUEEN_RAFT_TOKEN}
    QUEEN_RAFT_LISTEN: 0.0.0.0:7400
    # No tokens are required, so the ports below are published only on 127.0.0.1. Replace this line with
    # JWT_SECRET before you publish them elsewhere.
    QUEEN_BIND_ADDR: 0.0.0.0

x-prepare: &prepare
  <<: *member
  restart: "no"
  healthcheck: {disable: true}

x-members: &members -members=queend-0:7400,queend-1:7400,queend-2:7400

services:
  prepare-0:
    <<: *prepare
    command: [cluster, prepare, "-advertise=queend-0:7400", *members]
    volumes: ["data-0:/queen-data", /tmp]
  queend-0:
    <<: *member
    depends_on: {prepare-0: {condition: service_completed_successfully}}
    ports: ["127.0.0.1:6632:6632"]
    volumes: ["data-0:/queen-data", /tmp]

  prepare-1:
    <<: *prepare
    command: [cluster, prepare, "-advertise=queend-1:7400", *members]
    volumes: ["data-1:/queen-data", /tmp]
  queend-1:
    <<: *member
    depends_on: {prepare-1: {condition: service_completed_successfully}}
    ports: ["127.0.0.1:6633:6632"]
    volumes: ["data-1:/queen-data", /tmp]

  prepare-2:
    <<: *prepare
    command: [cluster, prepare, "-advertise=queend-2:7400", *members]
    volumes: ["data-2:/queen-data", /tmp]
  queend-2:
    <<: *member
    depends_on: {prepare-2: {condition: service_completed_successfully}}
    ports: ["127.0.0.1:6634:6632"]
    volumes: ["data-2:/queen-data", /tmp]

volumes:
  data-0:
  data-1:
  data-2:
