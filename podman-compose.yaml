# podman-compose merges this file into compose.yaml.
#
# podman does not start a container if the source of a bind mount is missing, as ./restore is after the clone has been renamed
# or deleted. With "nofail", this volume is then just empty, until the next boot or "down -v".
services:
  qnetd:
    volumes:
      - restore:/restore:ro,z

volumes:
  restore:
    driver_opts: {type: none, o: "bind,nofail", device: "${COMPOSE_PROJECT_DIR}/restore"}
