#!/bin/sh
# Cleans and analyses the file of each station, and prints a table of all stations.
# Start "farm dev" in this folder first, or set FARM_ADDR. Otherwise the commands start a farm for themselves.
#
#   FARM   the farm command; default: farm
set -eu
farm=${FARM:-farm}
cd "$(dirname "$0")"

$farm run --detach --reuse --files 'raw/*.csv' -- ./clean {} |
	$farm run --detach --reuse --from - -- ./analyse {/.} |
	$farm run --reuse --from-all - -- ./total
