#!/bin/sh
# latest.sh: prints the commit of the latest release, which is the first one in the table of the
# changelog.
set -eu
awk -F '|' '/^## Commits of the releases/ { found = 1 } found && $2 ~ /^ [0-9]/ { gsub(/ /, "", $3); print $3; exit }' \
    "$(dirname "$0")/../../../CHANGELOG.md" | grep .
