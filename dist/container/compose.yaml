# docker compose up -d, or podman-compose up -d. README.md beside it has the steps.
services:
  qnetd:
    image: localhost/corosync-qnetd
    pull_policy: never
    container_name: qnetd
    # At boot, podman starts no container with "unless-stopped".
    restart: always
    ports: ["5403:5403"]
    environment:
      INITIALIZE: ${INITIALIZE:-}
    volumes:
      - qnetd:/data
      - ./restore:/restore:ro,z
    read_only: true
    tmpfs: ["/run/corosync-qnetd:mode=0777"]
    cap_drop: [ALL]
    healthcheck:
      test: [CMD, corosync-qnetd-tool, -s]
volumes:
  qnetd:
    name: qnetd
