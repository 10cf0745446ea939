#!/bin/sh
# The packages neither enable nor restart the service: a cluster restarts one member at a time.
set -e
getent passwd tidemark >/dev/null ||
	useradd --system --user-group --no-create-home --home-dir /var/lib/tidemark --shell /usr/sbin/nologin tidemark
[ ! -d /run/systemd/system ] || systemctl daemon-reload
