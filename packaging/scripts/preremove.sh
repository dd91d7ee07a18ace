#!/bin/sh
# dpkg passes "remove" and rpm passes 0, unless another version follows.
set -e

case "$1" in
remove | 0)
	if [ -d /run/systemd/system ]; then
		systemctl stop farm-worker.service || :
		systemctl stop farm.service || :
	fi
	rm -f /etc/systemd/system/multi-user.target.wants/farm.service /etc/systemd/system/multi-user.target.wants/farm-worker.service
	;;
esac
