# Three nodes and an initiator on two networks: raw Ethernet for AoE, TCP between the nodes. Valid for docker-compose 1.29 and
# for the compose plugin. Interfaces are found by their subnet: which one is eth0 is up to the engine, and changes.
#
#   docker compose build && docker compose up -d     builds Clade in a container, which needs a registry
#   make compose-up                                  takes bin/clade, which needs none
x-clade: &clade
  image: ${CLADE_IMAGE:-clade}
  cap_drop: [ALL]
  cap_add: [NET_RAW]
  read_only: true
  security_opt: ["no-new-privileges:true"]
  restart: on-failure

# The nodes turn the local web UI off, because no browser can reach the loopback address of a container.
x-node: &node
  <<: *clade
  environment: {CLADE_MACHINE: ""} # each container plays a machine
  entrypoint: [/clade, join, --serve, --peers, "n1-cluster:7770,n2-cluster:7770,n3-cluster:7770",
    --secret-file, /run/secrets/join, --cluster, compose, --shelf, "7", --listen, "0.0.0.0:7770",
    --san, "${CLADE_SAN:-10.78.0.0/24}", --disk, /var/lib/clade/disk, --disk-size, "${CLADE_DISK:-768MiB}",
    --admin-page, none]
  secrets: [join]
  stop_grace_period: 20s # a node hands its volumes over first
  cpu_shares: 8192 # eight times what others get where processors are busy: a node that does not run loses its lease
  healthcheck: # of this node, not of the cluster: that the others are gone is no reason to restart it
    test: ["CMD", "/clade", "node", "list"]
    interval: 5s
    timeout: 5s
    retries: 3
    start_period: 30s

services:
  n1:
    <<: *node
    build:
      context: ../..
      dockerfile: integration/compose/Dockerfile
      target: ${CLADE_STAGE:-release}
    command: [--node, n1, --advertise, "n1-cluster:7770"]
    volumes: ["n1:/var/lib/clade"]
    networks:
      san:
      cluster:
        aliases: [n1-cluster] # n1 alone would mean either network

  n2:
    <<: *node
    command: [--node, n2, --advertise, "n2-cluster:7770"]
    volumes: ["n2:/var/lib/clade"]
    networks:
      san:
      cluster:
        aliases: [n2-cluster]
    depends_on: [n1] # its image

  n3:
    <<: *node
    command: [--node, n3, --advertise, "n3-cluster:7770"]
    volumes: ["n3:/var/lib/clade"]
    networks:
      san:
      cluster:
        aliases: [n3-cluster]
    depends_on: [n1]

  # It waits for the demo's scratch volume e7.250, then writes to its last MiB and logs how long I/O stalls.
  client:
    <<: *clade
    command: [initiator, probe, -i, "${CLADE_SAN:-10.78.0.0/24}", e7.250, --offset, 128MiB, --every, 250ms, --json]
    logging: {driver: json-file, options: {max-size: 10m, max-file: "2"}} # it writes four lines a second
    networks: [san]
    depends_on: [n1]

  # The backup agent uses any node that is up. Run `clade backup` here, where the repositories can be reached.
  backup:
    <<: *clade
    cap_add: []
    command: [backup, agent]
    environment: {CLADE_API: "unix:/n1/admin.sock,unix:/n2/admin.sock,unix:/n3/admin.sock"}
    cpu_shares: 256
    volumes: ["n1:/n1:ro", "n2:/n2:ro", "n3:/n3:ro", "backups:/backups"]
    networks: [outside]
    depends_on: [n1]

networks:
  san:
    internal: true
    driver_opts: {com.docker.network.driver.mtu: "9000"}
    ipam:
      config: [{subnet: "${CLADE_SAN:-10.78.0.0/24}"}]
  cluster:
    internal: true
    ipam:
      config: [{subnet: "${CLADE_CLUSTER:-10.77.0.0/24}"}]
  outside: # to S3 servers

secrets:
  join:
    # Only its directory protects it, because containers cannot read the private files of other users. To generate it:
    #   mkdir -m 700 secret && head -c 32 /dev/urandom | base64 > secret/join
    file: ${CLADE_SECRET:-./secret/join}

volumes:
  n1:
  n2:
  n3:
  backups:
