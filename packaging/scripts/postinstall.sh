#!/bin/sh
# dpkg and rpm run this script after an installation or upgrade. It starts nothing: a new node needs
# its settings first, and the nodes of a farm must restart one at a time.
set -e

getent group farm >/dev/null || groupadd --system farm
getent passwd farm >/dev/null ||
	useradd --system --gid farm --home-dir /var/lib/farm --no-create-home --shell /usr/sbin/nologin farm

# An empty folder of root is usually a new disk. Any other folder keeps its owner.
if [ ! -d /var/lib/farm ] || { [ -O /var/lib/farm ] && [ -z "$(ls -A -I lost+found /var/lib/farm/ || echo unreadable)" ]; }; then
	install -d -o farm -g farm -m 700 /var/lib/farm
	echo "To run a node, edit /etc/farm/node.toml, and then: systemctl enable --now farm"
	echo "To run a worker, edit /etc/farm/worker.toml, and then: systemctl enable --now farm-worker"
fi

if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || :
	if systemctl is-active --quiet farm.service; then
		echo "The node still runs the previous version. On one machine at a time: systemctl restart farm"
	fi
	if systemctl is-active --quiet farm-worker.service; then
		echo "The worker still runs the previous version: systemctl restart farm-worker"
	fi
fi
