#!/bin/sh
# The packages that "cargo xtask" installs call this instead of Debian's program, so their services
# do not start.
exit 0
