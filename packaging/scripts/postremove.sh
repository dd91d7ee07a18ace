#!/bin/sh
# The data, the secret and the user stay even after a purge, because they can be the last copy of a farm.
set -e

if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || :
fi

case "$1" in
purge | 0)
	if [ -d /var/lib/farm ] && ! rmdir /var/lib/farm 2>/dev/null; then
		echo "The data of the node remains in /var/lib/farm."
	fi
	;;
esac
