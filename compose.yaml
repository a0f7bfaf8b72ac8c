# The arbiter in a container: docker compose up -d, or podman-compose up -d. dist/container/README.md has the steps.
services:
  qnetd:
    build: {context: ., dockerfile: dist/container/Containerfile, target: qnetd}
    image: localhost/corosync-qnetd
    pull_policy: never
    container_name: qnetd
    command: [-s, req]
    # At boot, podman starts no container with "unless-stopped". So a stopped arbiter returns at boot, unless you remove it.
    restart: always
    ports: ["5403:5403"]
    environment:
      # A volume without certificates gets new ones, unless there is a backup in restore/qnetd.tar.
      INITIALIZE: "1"
    volumes:
      - qnetd:/data
      - ./restore:/restore:ro,z
    read_only: true
    tmpfs: ["/run/corosync-qnetd:mode=0777"]
    cap_drop: [ALL]
    security_opt: [no-new-privileges]
    healthcheck:
      test: [CMD, corosync-qnetd-tool, -s]

  # An sshd for "pvecm qdevice setup". It starts only if you name it, and ends with the arbiter or after the time limit.
  setup:
    profiles: [setup]
    build: {context: ., dockerfile: dist/container/Containerfile, target: setup}
    image: localhost/corosync-qnetd-setup
    pull_policy: never
    container_name: qnetd-setup
    # "down" removes the network of the project, but not this container.
    network_mode: bridge
    ports: ["2222:2222"]
    environment:
      SSH_KEY: ${SSH_KEY:-}
      TIME_LIMIT: ${SETUP_TIME_LIMIT:-1h}
    # The file .env explains the prefix.
    volumes_from: ["${ARBITER_PREFIX-container:}${ARBITER:-qnetd}"]
    cap_drop: [ALL]
    security_opt: [no-new-privileges]

volumes:
  qnetd:
    name: qnetd
