#!/bin/sh
# latest.sh: prints the commit of the latest release, which is the first one in commits.md.
set -eu
awk -F '|' '$2 ~ /^ [0-9]/ { gsub(/ /, "", $3); print $3; exit }' "$(dirname "$0")/commits.md" | grep .
